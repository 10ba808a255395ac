import { spawnSync } from 'node:child_process'
import { describe, expect, test } from 'vitest'
import { withPipefail } from './pipefail.ts'

describe.each(['sh', 'bash'])('in %s', shell => {
  function run(script: string, options = '-eu') {
    const { status, stdout } = spawnSync(shell, [options, '-c', script], { encoding: 'utf8', input: 'input\n' })
    return { status, stdout }
  }

  test.each([
    ['false | gzip', 1],
    ['echo a | (cat; exit 3) | cat', 3],
    ['false | true', 1],
    ['false | head -1', 1],
    ['exec false | cat', 1],
    ['{ false; echo b; } | cat', 1],
    ['no-such-program |\n  # a comment\n  cat', 127],
    ['dump=$(false | cat)', 1],
    ['f() { false | cat; }; for each in 1; do if true; then f; fi; done', 1],
    ['true && false | cat', 1],
    ['(cat; exit 4) <<END | cat\na | b\nEND', 4],
    ['echo é | cat; case a in (a|b) false | cat ;; esac', 1],
  ])('%j fails', (script, status) => {
    expect(run(`${script}\n:`).status).toBe(0)
    expect(run(withPipefail(`${script}\n:`, 'action')).status).toBe(status)
  })

  test.each([
    'yes | head -1 && echo next',
    'yes | tr y n | sed 1q',
    'name=$(tr -dc a </dev/urandom | head -c 2); echo "$name"',
    "(trap '' PIPE; exec yes) | cat | head -1",
    "(trap '' PIPE; exec yes) | grep -m1 y",
    "(trap '' PIPE; exec yes) | sed -n '/y/{p;q}'",
    "(trap '' PIPE; exec yes) | awk '{ print; exit }'",
    'echo `echo a\\\\\\\\b | cat` "`echo "c  d" | cat`"',
    "cat <<'END'\n$(false | cat)\nEND",
    'cat <<-END | cat\n\t\\$a \\\n\t$(echo "b" | cat) `echo c | cat`\n\tEND',
    'yes | grep -q y && echo found',
    '(echo inactive; exit 3) | grep -qx inactive || echo missing',
    'if false | cat; then echo then; fi; while ! false | cat; do echo loop; break; done',
    'false | cat || true',
    'set +e; (exit 5); echo "$?" | cat',
    'set -- a b; echo "$@" | cat; cat | tr a-z A-Z',
    'echo a | (cat; exit 6)',
    'echo "a | b" \'c | d\' e\\|f | cat # g | h',
    'cat <<END | sed s/a/b/ >&1\na $(echo c | cat)\nEND\necho `echo d | cat`',
    'echo a | cat <<-END\n\tb\n\tEND',
    'exec 7>&1 6>&1; echo a | cat >&7; echo b | cat >&6',
    'echo a | while read -r line; do echo "$line" | cat; done | cat',
    'IFS=:; echo "$(echo a | cat)" | cat',
    'false | cat & wait $!',
    'echo a | | cat',
  ])('%j keeps its meaning', script => {
    for (const purpose of ['action', 'value'] as const) expect(run(withPipefail(script, purpose))).toEqual(run(script))
  })

  test.each([
    'false | sort; echo end',
    'echo "peers: $(false | sort)"',
    'for name in a b; do cat "/missing/$name" | sort; done; echo end',
    'peers=$(false | sort) && echo "$peers"; exit 0',
    'grep a /missing | sort',
    'echo "a `false | sort`"',
    'cat <<END\né $(false | sort)\nEND',
    'cat <<-END\n\ta\n\t$(false |\n\tsort)\n\tEND',
  ])('a value is not taken from %j', script => {
    expect(run(script, '+e').status).toBe(0)
    expect(run(withPipefail(script, 'value'), '+e').status).not.toBe(0)
  })

  test.each([
    'grep none | wc -l',
    'echo a | grep b; echo $?',
    '{ cat /missing || true; } | wc -l',
    'peers=$(false | sort) || peers=; echo "$peers"',
    'echo a | cat; exit 3',
  ])('%j keeps its value', script => {
    expect(run(withPipefail(script, 'value'), '+e')).toEqual(run(script, '+e'))
  })

  test.each([
    ['grep none', 0],
    ['cd / && cat | grep none 2>&1 # a comment', 0],
    ['grep none <<END\na\nEND', 0],
    ['grep none /missing', 2],
    ['cat /missing | grep none', 1],
    ['false && grep none', 1],
    ['grep -q none', 1],
  ])('a value that ends with a search, %j, has the status %i', (script, status) => {
    expect(run(withPipefail(script, 'value'), '+e')).toEqual({ status, stdout: '' })
    expect(run(withPipefail(script, 'condition'), '+e').status).not.toBe(0)
  })

  test('a search that finds nothing fails only an action', () => {
    const statuses = (['action', 'condition'] as const).map(
      purpose => run(withPipefail('grep x | cat', purpose)).status,
    )
    expect(statuses).toEqual([1, 0])
  })
})

test("head may cut a program off beside bash's own pipefail", () => {
  const script = withPipefail('yes | head -1', 'action')
  expect(spawnSync('bash', ['-eo', 'pipefail', '-c', script], { encoding: 'utf8' })).toMatchObject({
    status: 0,
    stdout: 'y\n',
  })
})
