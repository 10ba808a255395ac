# shellcheck shell=bash
# Tab completion, for env.sh. playbooks/lib/complete.mjs lists the candidates; without any, the shell offers files.

# The user's own completion of kubectl stays.
_andamio_add_completion() {
  if [ -n "${ZSH_VERSION-}" ]; then
    # With -D, it writes no ~/.zcompdump.
    command -v compdef >/dev/null || { autoload -Uz compinit && compinit -D -i; }
    compdef _andamio_complete_zsh andamio
    compdef -n _andamio_complete_kubectl_zsh kubectl
    _andamio_undo="${_andamio_undo-}compdef -d andamio;"
  elif [ -n "${BASH_VERSION-}" ]; then
    complete -o default -F _andamio_complete_bash andamio
    _andamio_undo="${_andamio_undo-}complete -r andamio;"
    complete -p kubectl >/dev/null 2>&1 && return
    complete -o default -F _andamio_complete_kubectl_bash kubectl
    _andamio_undo="${_andamio_undo}complete -r kubectl;"
  fi
}

_andamio_complete_bash() { _andamio_reply "$2"; }

# Usage: _andamio_reply TEXT_TO_REPLACE [LEADING_WORD]
_andamio_reply() {
  local words word candidate
  # COMP_WORDS is split at = too. The dot keeps an empty last word.
  # shellcheck disable=SC2162 # a backslash quotes a space
  read -a words <<<"${COMP_LINE:0:COMP_POINT}."
  word=${words[${#words[@]} - 1]%.}
  COMPREPLY=()
  while IFS= read -r candidate; do
    COMPREPLY+=("${candidate#"${word%"$1"}"}")
  done < <(andamio __complete "${@:2}" "${words[@]:1:${#words[@]}-2}" "$word" 2>/dev/null)
}

# kubectl's own script is loaded at the first Tab, because there may be no kubectl before `up`. It needs bash-completion.
_andamio_complete_kubectl_bash() {
  if declare -F _get_comp_words_by_ref >/dev/null; then
    eval "$(kubectl completion bash 2>/dev/null)"
    declare -F __start_kubectl >/dev/null && __start_kubectl "$@"
  else
    _andamio_reply "$2" kubectl
  fi
}

# shellcheck disable=SC2296,SC2154 # the syntax and the variables of zsh
_andamio_complete_zsh() {
  local candidates
  candidates=$(andamio __complete "${(@Q)words[2,CURRENT]}" 2>/dev/null)
  if [ -n "$candidates" ]; then
    compadd -- "${(@f)candidates}"
  else
    compset -P '--*='
    _files
  fi
}

_andamio_complete_kubectl_zsh() {
  eval "$(kubectl completion zsh 2>/dev/null)"
  command -v _kubectl >/dev/null && _kubectl "$@"
}
