# shellcheck shell=bash
# Sourced by what `andamio env` prints, in bash and zsh. PATH is edited here, because under npx andamio sees another one.

# Usage: _andamio_select PROGRAMS TERMINAL_FOLDER KUBECONFIG INVENTORY DEFAULT_INVENTORY
_andamio_select() {
  _andamio_unselect
  [ -z "${KUBECONFIG-}" ] || export ANDAMIO_ENV_OWN_KUBECONFIG="$KUBECONFIG"
  export PATH="$1:$PATH" ANDAMIO_ENV="$2" KUBECONFIG="$3" ANDAMIO_INVENTORY="$4" ANDAMIO_ENV_DEFAULT="$5"
  _andamio_suspend_aliases
  case $- in *i*)
    # shellcheck source=playbooks/terminal/completion.sh
    . "$1/../completion.sh" && _andamio_add_completion
    ;;
  esac
}

_andamio_unselect() {
  _andamio_remove_entries "$PATH" '' /playbooks/terminal/bin
  PATH=$_andamio_list
  if [ -n "${ANDAMIO_ENV-}" ]; then
    # Files that the user has named since then stay.
    _andamio_remove_entries "${KUBECONFIG-}" "$ANDAMIO_ENV/" ''
    export KUBECONFIG="${_andamio_list:-${ANDAMIO_ENV_OWN_KUBECONFIG-}}"
    [ -n "$KUBECONFIG" ] || unset KUBECONFIG
  fi
  eval "${_andamio_undo-}"
  unset ANDAMIO_INVENTORY ANDAMIO_ENV ANDAMIO_ENV_DEFAULT ANDAMIO_ENV_OWN_KUBECONFIG _andamio_list _andamio_undo
}

# Usage: _andamio_remove_entries LIST PREFIX SUFFIX. Sets _andamio_list to the other entries.
_andamio_remove_entries() {
  local rest="$1:" kept=''
  while [ -n "$rest" ]; do
    case ${rest%%:*} in
      "$2"*"$3") ;;
      *) kept="$kept:${rest%%:*}" ;;
    esac
    rest=${rest#*:}
  done
  _andamio_list=${kept#:}
}

# An alias, such as minikube's for kubectl, would come before the PATH.
_andamio_suspend_aliases() {
  local name definition
  for name in andamio kubectl; do
    definition=$(alias "$name" 2>/dev/null) || continue
    _andamio_undo="${_andamio_undo-}alias ${definition#alias };"
    unalias "$name"
    echo "Your alias $name is off while this terminal has the lab." >&2
  done
}
