import { inspect } from "node:util";
import { StdioOptions } from "node:child_process";

// engine/play/option-list.d.mts
/**
 * A flag as commander writes it: `-i, --inventory <name|path>`.
 * @typedef {{ readonly flags: string, readonly help: string }} Flag
 */
type Flag = {
  readonly flags: string;
  readonly help: string;
};
type SharedFlag = keyof typeof sharedFlags;
type ExitStatus = keyof typeof exitMeanings;
/** @typedef {keyof typeof sharedFlags} SharedFlag */
/** @typedef {keyof typeof exitMeanings} ExitStatus */
/**
 * Flags that playbooks share; each playbook takes those that apply to it.
 * @satisfies {Record<string, Flag>}
 */
declare const sharedFlags: {
  readonly inventory: {
    readonly flags: '-i, --inventory <name|path>';
    readonly help: 'which hosts: a name under inventory/, or a YAML file';
  };
  readonly limit: {
    readonly flags: '-l, --limit <hosts>';
    readonly help: 'only these hosts or groups: workers,!worker3 · work* · a,&b';
  };
  readonly only: {
    readonly flags: '--only <roles>';
    readonly help: 'play only these roles, e.g. base,web; what they need must exist';
  };
  readonly source: {
    readonly flags: '--source <mirror|upstream>';
    readonly help: 'source of packages and images; overrides the inventory';
  };
  readonly check: {
    readonly flags: '-C, --check';
    readonly help: 'show what would change; change nothing';
  };
  readonly out: {
    readonly flags: '--out <file>';
    readonly help: 'with --check: write what would change to a file, for --plan';
  };
  readonly plan: {
    readonly flags: '--plan <file>';
    readonly help: 'apply a saved plan; refuse if anything has changed since';
  };
  readonly diff: {
    readonly flags: '-D, --diff';
    readonly help: 'show what differs inside files';
  };
  readonly yes: {
    readonly flags: '-y, --yes';
    readonly help: 'answer every question with yes';
  };
  readonly forks: {
    readonly flags: '-f, --forks <number>';
    readonly help: 'hosts worked on at once';
  };
  readonly acceptNewHostKeys: {
    readonly flags: '--accept-new-host-keys';
    readonly help: 'trust the key of a host never seen before, this once';
  };
  readonly takeOver: {
    readonly flags: '--take-over <host>';
    readonly help: 'reset this host although it is a node of another cluster (repeatable)';
  };
  readonly pruneData: {
    readonly flags: '--prune-data';
    readonly help: 'also let pruning remove volumes, claims, namespaces and definitions';
  };
  readonly verbose: {
    readonly flags: '-v, --verbose';
    readonly help: 'one line per host, with unchanged resources and the output of commands';
  };
  readonly json: {
    readonly flags: '--json';
    readonly help: 'one event a line on stdout; words for people go to stderr';
  };
  readonly junit: {
    readonly flags: '--junit <file>';
    readonly help: 'write a JUnit report';
  };
  readonly html: {
    readonly flags: '--html <file>';
    readonly help: 'write one HTML page: timeline, critical path, changes';
  };
  readonly profile: {
    readonly flags: '--profile';
    readonly help: 'end with what took longest';
  };
  readonly execLog: {
    readonly flags: '--exec-log <file>';
    readonly help: 'log every script that runs on hosts, one line of JSON each (docs/reference/output.md)';
  };
};
/** Meaning of the exit statuses, in every playbook that can end with them. */
declare const exitMeanings: {
  readonly 0: 'done, or nothing to do';
  readonly 2: '--check found changes, or drift a difference';
  readonly 3: '--check has unknowns, with or without changes';
  readonly 64: 'usage or inventory error; no host was contacted';
  readonly 65: 'a host key was refused';
  readonly 69: 'a host or the cluster is unreachable';
  readonly 70: 'something failed; --verbose and docs/errors.md help';
  readonly 75: 'another run holds the lab';
  readonly 130: 'interrupted, or stdout was closed; the same command resumes';
};
interface Options {
  readonly playbook: string;
  /** Name or path. */
  readonly inventory: string;
  readonly limit?: string;
  /** Role names, separated by commas. */
  readonly only?: string;
  /** Overrides the inventory's source. */
  readonly source?: 'mirror' | 'upstream';
  readonly check: boolean;
  /** File to which check mode writes its plan. */
  readonly out?: string;
  /** Saved plan to apply. */
  readonly plan?: string;
  readonly diff: boolean;
  readonly yes: boolean;
  readonly forks: number;
  readonly acceptNewHostKeys: boolean;
  readonly takeOver: readonly string[];
  readonly pruneData: boolean;
  readonly verbose: boolean;
  readonly json: boolean;
  readonly junit?: string;
  readonly html?: string;
  readonly profile: boolean;
  readonly execLog?: string;
  /** Positional arguments by their declared names. */
  readonly args: Readonly<Record<string, string>>;
  /** Arguments after those, if the playbook allows any. */
  readonly rest: readonly string[];
  /** The playbook's own flags, in camel case. */
  readonly extra: Readonly<Record<string, string | boolean>>;
  /** The values of those own flags that take one. */
  readonly values: Readonly<Record<string, string>>;
}
/** Describes a playbook: its arguments are parsed by this, and its `--help` is made from it. */
interface OptionsFor {
  /** One sentence: what the playbook does. */
  readonly summary: string;
  /** The shared flags that apply; all of them by default. */
  readonly uses?: readonly SharedFlag[];
  /** Flags of this playbook only. */
  readonly extraOptions?: readonly Flag[];
  /** Positional arguments, in order; by default any argument is refused. */
  readonly args?: readonly {
    readonly name: string;
    readonly help: string;
    readonly required?: boolean;
  }[];
  /** Further arguments, passed on to another program; after `--` they may look like flags. */
  readonly rest?: {
    readonly name: string;
    readonly help: string;
  };
  /** Lines below `Examples:`, without the program's name: `--check  what would change`. By default the name alone. */
  readonly examples?: readonly string[];
  /** Exit statuses it can end with; all by default. */
  readonly exits?: readonly ExitStatus[];
}
/** A JSON value; the state of resources must survive a log file. */
type Json = null | boolean | number | string | readonly Json[] | {
  readonly [key: string]: Json;
};
/** One attribute that differs, or differed. `after` is `{ late }` if the value is known only after creation. */
interface Change {
  readonly attribute: string;
  readonly before: Json;
  readonly after: Json | {
    readonly late: string;
  };
  /** Unified diff of text content, with `--diff`. Never contains a secret. */
  readonly text?: string;
  /** Why there is no diff in spite of `--diff`: `a secret`, `too large (1.2 MB)`. */
  readonly noText?: string;
}
/** Everything that a person needs to act on a failure. */
interface Failure {
  /** Stable name such as `host-key-changed`; documented in docs/errors.md. */
  readonly code: string;
  readonly message: string;
  /** `inventory/local.yaml:3:7`, or a host and a command. */
  readonly place?: string;
  readonly cause?: string;
  /** Last lines of the failed command's stderr, or of its stdout if it reports errors there. */
  readonly stderr?: readonly string[];
  readonly next?: string;
}
interface InventoryHost {
  readonly name: string;
  /** Every group of the host, `all` first. */
  readonly groups: readonly string[];
  /** Fields for its provider: `memory`, `cpus`, `address`, `user`, `type` ...; validated by the provider's schema. */
  readonly size: Readonly<Record<string, Json>>;
  /**
   * By role: `{ 'nfs-server': { path: '/srv' } }`; merged from the inventory, the host's groups and the host, in this
   * order.
   */
  readonly vars: Readonly<Record<string, Readonly<Record<string, Json>>>>;
}
/** An inventory after parsing, validation and selection. */
interface LabHosts {
  /** The lab's name: `[a-z][a-z0-9-]{0,19}`. */
  readonly name: string;
  /** Path of the inventory, relative to the working folder, for messages. */
  readonly file: string;
  /** The command line's options for it; left out if there were none. */
  readonly asked?: {
    readonly inventory: string;
    readonly source?: 'mirror' | 'upstream' | undefined;
  };
  readonly provider: 'local' | 'static' | 'ec2' | 'vagrant' | 'multipass' | 'docker';
  /** The provider's own settings, validated by its schema. */
  readonly settings: Readonly<Record<string, Json>>;
  /** Source of packages and images. */
  readonly source: 'mirror' | 'upstream';
  /** Every host of the lab, even with `--limit`: roles need the whole lab, e.g. to keep export lists complete. */
  readonly hosts: readonly InventoryHost[];
  /** Names of the hosts that match `--limit`, by default all: plays run only on these. */
  readonly selected: readonly string[];
  /** Hosts by group, including `all`, in the inventory's order. */
  readonly groups: ReadonlyMap<string, readonly string[]>;
  /** Folders of the user's own systems, as written in the inventory. */
  readonly systems?: readonly string[];
  /** Variables of roles that run on no host, such as `manifests`. */
  readonly vars: Readonly<Record<string, Readonly<Record<string, Json>>>>;
}
/**
 * Default of a role's variable that comes from the lab: the addresses of a group. An inventory may set a list instead.
 */
declare class AddressesOf {
  readonly group: string;
  constructor(group: string);
}
/**
 * A value that is not known before something is created: an address, a key. `--check` shows it as "known after create";
 * it must be known before anything is applied.
 */
declare class Late<T> {
  /** Description for people: `address of nfs`. */
  readonly what: string;
  constructor(what: string, read: () => T | undefined);
  get value(): T | undefined;
  /** Returns the value. Throws if it is not known yet, which is a bug. */
  now(): T;
  map<U>(make: (value: T) => U): Late<U>;
  static all<T>(what: string, parts: readonly Late<T>[]): Late<readonly T[]>;
}
/** Known now, or a late value. */
type Eventual<T> = T | Late<T>;
/** A directory to create if it is missing; its content is kept. */
interface UploadDirectory {
  /** Absolute. */
  readonly path: string;
  /** Octal, e.g. `0644`; set at creation, so that the directory is never more open than this. */
  readonly mode: string;
  /** `root:root` or `10001:10001`. */
  readonly owner: string;
}
/** A file with its whole content. Its directory must exist. */
interface UploadFile extends UploadDirectory {
  readonly content: string | Uint8Array;
}
type UploadEntry = UploadFile | UploadDirectory;
/**
 * A value that is rendered as `***` everywhere: String, template, JSON, `util.inspect`, console. Only `reveal` returns
 * it; from then on `redact` masks it, because it may appear in the output of a tool.
 */
declare class Secret {
  constructor(value: string, {
    mixed
  }?: {
    readonly mixed?: boolean;
  });
  reveal(): string;
  toString(): string;
  toJSON(): string;
  [Symbol.toPrimitive](): string;
  [inspect.custom](): string;
}
/**
 * Lets `apply` act on one host. Scripts run as root under `set -eu`, one at a time per host: a lock makes a new run
 * wait for commands that a killed run left behind.
 */
type HostWriter = any;
/** Identifies a resource: within one target, kind and id are unique. */
interface Ref {
  readonly kind: string;
  readonly id: string;
}
interface Found {
  /** Prerequisites that the host does not have: the folder of a file, its owner. */
  readonly lacks?: readonly Ref[];
}
interface Present<S> extends Found {
  readonly is: 'present';
  readonly state: S;
}
/** Confirmed absence: ENOENT, 404, or the tool that would manage it is not installed. */
interface Absent extends Found {
  readonly is: 'absent';
}
/** No answer, or one that cannot be parsed. Such a resource is never applied and never taken for absent. */
interface Unknown {
  readonly is: 'unknown';
  readonly why: string;
}
type Answer<S> = Present<S> | Absent | Unknown;
/**
 * A read-only fragment of POSIX sh, and the parser of its output. All fragments of one host and play are sent in one
 * script.
 *
 * The fragment runs as root in a subshell without input and with its own time limit. It exits 0 if it has an answer,
 * also if that answer is "not there"; any other status makes the answer unknown. It starts no slow program.
 */
type HostProbe<S extends Json> = any;
/** Reads something other than a shell: an API, this machine, a registry. Concurrent on one session. */
type ApiProbe<S extends Json, R = unknown> = any;
/** Two probes with one joint answer: a worker is judged by its own files and by the cluster's API. */
type JointProbe<S extends Json> = any;
type Probe<S extends Json> = HostProbe<S> | ApiProbe<S, any> | JointProbe<S>;
/** Anything with an API: the cluster, a registry, a cloud account, this machine. R only reads, W may write. */
interface ApiTarget<R, W> {
  readonly name: string;
  /** The group whose first host it runs on. */
  readonly group?: string;
  /** Opens one session for the run, or returns that the target does not exist yet, or why that is unknown. */
  open(lab: Reach): Promise<Answer<ApiSession<R, W>>>;
}
type ApiSession<R, W> = any;
/** The parts of a run that a target may use to open its session. */
type Reach = any;
/** Lets a diff ask whether something earlier in the list is about to change, so that check mode can predict changes. */
interface WillChange {
  change(other: Ref): boolean;
  /** Everything that changes before it on this target; undefined if nothing does. */
  earlier?(): readonly Ref[];
}
/**
 * One thing on a target: a file, a package, a unit, a node of the cluster. It can be probed, compared and applied, and
 * nothing else; `converge` alone decides whether `apply` runs.
 *
 * S is the state that a probe finds, plain JSON so that it can be recorded and compared. W is the writer for `apply`.
 */
interface Resource<S extends Json = Json, W = HostWriter> extends Ref {
  readonly kind: string;
  /** Without late values: a plan contains the same id before and after the creation. */
  readonly id: string;
  /** Dependencies beyond the order of the list: this resource is probed again after any of these was applied. */
  readonly after?: readonly Ref[];
  /** Later resources that are altered when this one is applied, e.g. the unit that a Debian package starts. */
  readonly alters?: readonly Ref[];
  /**
   * Applying it ends with a wait for a condition that may become false again, like a pod that misses one probe on a busy
   * machine: then the end of the play applies it once more instead of failing.
   */
  readonly waits?: true;
  /**
   * Effects of `apply` that `diff` does not show, such as the text of a command: two roles may declare the same
   * resource only if all of this is equal.
   */
  readonly wish?: Json;
  readonly probe: Probe<S>;
  /** Pure. Returns each attribute that differs from the desired state; empty if converged. */
  diff(is: Present<S> | Absent, will: WillChange): readonly Change[];
  /**
   * Returns why the desired state cannot be reached, such as a processor of another kind, and what to do. Undefined if
   * an earlier resource may still make it possible. Check mode then fails as the real run does, instead of predicting
   * an impossible change. Called only if `diff` found something.
   */
  refuse?(is: Present<S> | Absent, will: WillChange): Failure | undefined;
  /** Whether the run continues after a refusal, and fails at its end, because the host is usable anyway. */
  goesOn?(is: Present<S> | Absent): boolean;
  /** Pure. Texts within it, current and desired, for `--diff`. */
  texts?(is: Present<S> | Absent): readonly TextPart[];
  /**
   * Pure. Returns the upload or directory if `apply` does nothing but write it. Consecutive ones in a list may then be
   * written together with the first, which saves two round trips each. Undefined if `apply` does more.
   */
  puts?(is: Present<S> | Absent): UploadEntry | undefined;
  /**
   * The only method that changes anything. Called with the answer in which `diff` found differences. A returned text is
   * the output of a user's command: `--verbose` shows it.
   */
  apply(on: W, is: Present<S> | Absent): Promise<void> | Promise<string>;
}
type AnyResource = Resource<any, any>;
/** A text within a resource, to show differences inside it. */
interface TextPart {
  /** Attribute whose change it explains. */
  readonly attribute: string;
  /** Heading of the difference: a path, a file of manifests. */
  readonly name: string;
  /** Current text, null if there is none. A probe runs only if the difference is shown. */
  readonly before: string | null | HostProbe<TextState>;
  /** Desired text. Neither a secret nor the text that it replaces is ever shown. */
  readonly after: Eventual<string | Uint8Array | Secret>;
}
/** A text, or why it cannot be shown: `binary`, `too large (1.2 MB)`. */
type TextState = {
  readonly text: string;
} | {
  readonly hidden: string;
};
/** The host that a role is played on, and the lab around it. Data only: a role cannot act. */
interface RoleView {
  /** Host name, or the target's name if the role is played on an API. */
  readonly host: string;
  readonly groups: readonly string[];
  /** Options of the run that are not in the inventory. */
  readonly asked: {
    /** Some hosts or roles take no part in this run. */readonly limited: boolean; /** This host may be removed from its current cluster. */
    readonly takeOver: boolean; /** Pruning may remove resources that hold data. */
    readonly pruneData: boolean;
  };
  readonly lab: {
    readonly name: string;
    readonly source: 'mirror' | 'upstream';
    hostsOf(group: string): readonly string[]; /** Address that the lab's hosts use among themselves. Throws for an unknown host. */
    addressOf(host: string): Late<string>;
    /**
     * A fact by its name: `os of HOST`, `addresses of HOST`, or one that an earlier step provides. Throws for a name
     * that no step provides.
     */
    fact<T>(name: string): Late<T>; /** Variables of a role on another host. */
    varsOf<V extends Vars>(host: string, role: Pick<Role<V>, 'name' | 'vars'>): Resolved<V>;
  };
  /**
   * Variables of another role, as the inventory sets them for this host, so that a value that two roles share is set
   * once.
   */
  varsOf<V extends Vars>(role: Pick<Role<V>, 'name' | 'vars'>): Resolved<V>;
}
type Var = Json | AddressesOf;
type Vars = Readonly<Record<string, Var>>;
type Widened<V> = V extends string ? string : V extends number ? number : V extends boolean ? boolean : V;
/** The variables that a role receives: the shape of its defaults, with generated values resolved as late ones. */
type Resolved<V> = { readonly [K in keyof V]: V[K] extends AddressesOf ? Late<readonly string[]> : Widened<V[K]> };
interface Role<V extends Readonly<Record<string, Var>> = Readonly<Record<string, Var>>> {
  readonly name: string;
  /** One sentence for `--help` and the docs. */
  readonly summary: string;
  /** Defaults, and thereby types; an inventory may set these variables and no others. */
  readonly vars: V;
  /** Groups whose first host must exist for this role; under `--limit` it may be missing. */
  readonly needs?: readonly string[];
  /**
   * Resources that package installation reads, such as repositories with their keys. They come before the resources of
   * all roles of the play, so that packages never wait for a repository that a later role updates.
   */
  sources?(vars: Resolved<V>, view: RoleView): readonly AnyResource[];
  /**
   * Resources in order. Called for each host and play, with everything that is known; called once more if it read a
   * fact of a host before it was known.
   */
  resources(vars: Resolved<V>, view: RoleView): readonly AnyResource[];
}
type AnyRole = Role<any>;
/** Playbooks have no type checker: variables may be left out there, and a misspelt part would otherwise be ignored. */
declare function defineRole<const V extends Readonly<Record<string, Var>>>(role: Role<V>): Role<V>;
/** State of a run: hosts as they were found, open connections, changes and failures. */
type Run = any;
/** The target of a step, and a group whose first host must exist for it. */
interface Need {
  readonly on: {
    readonly group: string;
  } | OnApi;
  readonly group: string;
}
/** An API, and the group whose first host it runs on; without a group it always exists. */
interface OnApi {
  readonly api: string;
  readonly group?: string;
}
/** One entry of a playbook. */
interface Step {
  readonly title: string;
  /** Its line in the playbook: `site.mjs:12:5`. */
  readonly place?: string | undefined;
  /** Roles that it may play, so that unknown variables are refused before any connection. */
  readonly roles: readonly Role[];
  /** Groups that it names, so that unknown ones are refused before any connection. */
  readonly groups: readonly string[];
  /** Hosts that must exist for it, even if `--limit` excludes them. */
  readonly needs?: readonly Need[];
  /** Facts that it provides to the roles of later plays; in check mode they may stay late. */
  readonly tells?: readonly string[];
  /** Titles of its plays, including those that may find nothing to do. */
  readonly plays?: readonly string[];
  /** It only asks the user and needs no host: the lab is locked after the answer. */
  readonly asks?: true;
  /** It needs no provider: performed before the provider reads the state of its hosts, which may fail. */
  readonly offline?: true;
  /** It concerns every lab in the same account or on the same machine, also another user's lab of this name. */
  readonly anyLab?: true;
  perform(run: Run): Promise<void>;
}
/** Description of a playbook and of what it may do. */
interface About extends OptionsFor {
  /** Reads only: takes no lock, and always runs in check mode. */
  readonly readOnly?: boolean;
  /** The playbook's own flag with which it also changes things, and then takes the lock. */
  readonly actsWith?: string;
  /**
   * Output of a playbook that always runs in check mode. `drift` reports differences and what could not be checked;
   * `findings` reports checks and failures only.
   */
  readonly tells?: 'drift' | 'findings';
  /**
   * Seconds to retry a host that refuses or does not answer; 30 by default. One attempt at a silent host takes 10 s.
   */
  readonly patienceSeconds?: number;
  /** Leaves the terminal to the program that it runs; only failures are printed. */
  readonly quiet?: boolean;
}
/**
 * Asks for the lab's name before anything is removed, unless there is no lab. `--yes` skips the question. Throws
 * `hosts-stay` if the provider cannot remove hosts.
 */
declare function confirmName(consequence: string): Step;
/**
 * Asks before creating or starting hosts that cost money, once it is known that this is possible. Only on a terminal:
 * the author of a script has decided already. Throws `not-confirmed`.
 */
declare function askToSpend(): Step;
/**
 * Removes the lab's folder: keys, certificates and passwords of removed hosts. Not under `--limit`, and not while the
 * provider still finds a host. The lock file stays, because this run holds it until the end.
 */
declare function forgetLab(): Step;
/** Has the inventory's provider create the hosts that are missing and start those that are stopped. */
declare function hosts$1(): Step;
/** Removes the hosts, including those no longer in the inventory, then what they shared. */
declare function noHosts(): Step;
/**
 * Reads a secret from a file on this machine, without the line break at its end:
 * `secretFile('~/.config/site/password')`. Throws `secret-unreadable` if the file is missing, empty, or readable for
 * others.
 */
declare function secretFile(path: string): Secret;
/**
 * Asks for a secret on the terminal, without echo: `await askSecret('Password of the database')`. Throws `cannot-ask`
 * without a terminal.
 */
declare function askSecret(what: string): Promise<Secret>;
interface PlayOptions {
  /** A group or host of the inventory, or an API such as the cluster's. */
  readonly on: string | ApiTarget<unknown, unknown>;
  readonly roles: readonly AnyRole[];
  /** Number of hosts in parallel; default `--forks`. */
  readonly serial?: number;
}
/**
 * Plays roles on hosts. Hosts run in parallel and do not wait for each other; the play ends when all have finished. For
 * an API, `--limit` decides by the host that it runs on.
 */
declare function play(title: string, options: PlayOptions): Step;
/** Runs plays in parallel. A host that is in several of them plays them one after the other. */
declare const parallel: (...steps: readonly Step[]) => Step;
/** Runs plays one after the other, as one of the steps of `parallel`. Stops also if another of those has failed. */
declare const inOrder: (...steps: readonly Step[]) => Step;
type UserState = {
  readonly uid: number; /** Name of the primary group, or its number if no group has it. */
  readonly group: string;
  readonly home: string;
  readonly shell: string; /** Names of the supplementary groups, sorted. */
  readonly groups: readonly string[];
};
type GroupState = {
  readonly gid: number;
};
interface GroupOptions {
  readonly name: string;
  /** By default chosen by the host. */
  readonly gid?: number;
  /** Use a number from the host's range for services. */
  readonly system?: boolean;
}
/** A group of accounts. */
declare function group$1({
  name,
  gid,
  system
}: GroupOptions): Resource<GroupState>;
declare function groupAbsent(name: string): Resource<GroupState>;
interface UserOptions {
  readonly name: string;
  readonly uid?: number;
  /** Name of the primary group, which must exist; default: a new one with the user's name. */
  readonly group?: string;
  /** Created with the user, unless it is a system user. Default `/home/NAME`. */
  readonly home?: string;
  /** Default `/usr/sbin/nologin` for a system user, else `/bin/sh`. */
  readonly shell?: string;
  /** Supplementary groups, which must exist; the user also stays in others. */
  readonly groups?: readonly string[];
  /** Use a number from the host's range for services, and create no home. */
  readonly system?: boolean;
}
/** A user who can log in only with a key: no password is ever set. Settings that are not given stay as they are. */
declare function user(options: UserOptions): Resource<UserState>;
/** Removes a user. Its files stay, including its home. */
declare function userAbsent(name: string): Resource<UserState>;
type PackageState = {
  readonly version: string;
  readonly held: boolean;
  /**
   * `installed`, or the state that a killed dpkg left: `unpacked`, `half-configured` ...; `in the way` if the
   * installation of a desired package would remove this one.
   */
  readonly status: string;
};
/** By name; without packages that are not installed or have only configuration left. */
type PackagesState = {
  readonly [name: string]: PackageState;
};
interface AptPackage {
  readonly name: string;
  /** The complete version, `1.36.3-1.1`, or a prefix and `*`. By default any version. */
  readonly version?: Eventual<string>;
  /** Versions that stay if one is already installed: a prefix and `*`, as `1.36.*`. Default: `version` alone. */
  readonly keeps?: string;
  /**
   * Names that it replaces (its fields Conflicts and Replaces). If the host has such packages, `--check` names those
   * that would be removed, and refuses. Any other installation that would remove something fails at its start.
   */
  readonly replaces?: readonly string[];
}
interface AptPackagesOptions {
  /** Units that their installation starts, as Debian's packages do. */
  readonly starts?: readonly string[];
  /** Further resources that their installation alters. */
  readonly alters?: readonly Ref[];
  /** Default: the names, joined. */
  readonly id?: string;
}
/**
 * Packages that are installed together, without recommended ones. Never downgrades, never changes held packages, and
 * never removes others.
 */
declare function aptPackages(packages: readonly (string | AptPackage)[], {
  starts,
  alters,
  id
}?: AptPackagesOptions): Resource<PackagesState>;
/** Removes packages and their configuration. Fails if other packages need them. */
declare function aptPackagesAbsent(names: readonly string[], {
  id
}?: {
  readonly id?: string;
}): Resource<PackagesState>;
/** Installed packages that no upgrade may change. */
declare const aptHold: (names: readonly string[]) => Resource<PackagesState>;
/** Packages that upgrades may change again. */
declare const aptHoldAbsent: (names: readonly string[]) => Resource<PackagesState>;
/** State of a path; symbolic links are not followed. */
type PathState = {
  readonly type: 'file' | 'directory' | 'symlink' | 'other'; /** Four octal digits. */
  readonly mode: string; /** By number and by name, because either may be declared. */
  readonly ids: string;
  readonly names: string; /** `sha256:<hex>` of a regular file. */
  readonly sha256?: string; /** Target of a symbolic link. */
  readonly target?: string;
};
interface AptRepositoryOptions {
  /** Name of its files: `kubernetes`. */
  readonly name: string;
  readonly uri: Eventual<string>;
  /** `bookworm`, or a path that ends in `/` for a flat repository. */
  readonly suite: Eventual<string>;
  readonly components?: readonly string[];
  /**
   * ASCII-armoured, as text or as a local file. The fingerprint is pinned: 40 or 64 hex digits, several separated by
   * commas.
   */
  readonly key: {
    readonly fingerprint: Eventual<string>;
  } & ({
    readonly content: Eventual<string>;
  } | {
    readonly file: URL | string;
  });
  /** Packages and their priority in this repository, e.g. `{ packages: ['containerd.io'], priority: 600 }`. */
  readonly pin?: {
    readonly packages: readonly string[];
    readonly priority: number;
    readonly origin: string;
  };
}
type RepositoryState = {
  readonly source: PathState | null;
  readonly key: PathState | null;
  readonly pin: PathState | null; /** Names of the releases whose lists were fetched, as files under /var/lib/apt/lists. */
  readonly lists: readonly string[];
};
/**
 * An apt repository that is trusted by one pinned key, with its lists fetched. The lists are removed before any change:
 * a killed run leaves a repository without lists, which the next run detects and repairs.
 */
declare function aptRepository(options: AptRepositoryOptions): Resource<RepositoryState>;
declare function aptRepositoryAbsent(name: string): Resource<RepositoryState>;
interface AssertionOptions {
  /** The condition: `containerd and its configuration agree`. */
  readonly id: string;
  /** Read-only fragment that prints the current state; exits 0 even if that is not the expected one. */
  readonly script: string;
  readonly expect: Eventual<string>;
  /** Advice if it does not hold. */
  readonly next: string;
  /** Resources that may make it hold. If none of them changes, check mode fails as the real run would. */
  readonly after?: readonly Ref[];
}
/** A condition that holds, or stops the host with a clear error. Never changes anything. */
declare function assertion({
  id,
  script,
  expect,
  next,
  after
}: AssertionOptions): Resource<string>;
interface Common {
  /** Description for people and plans: `unpack the CNI plugins`. */
  readonly id: string;
  /** POSIX sh, as root, under `set -eu`. */
  readonly run: string;
  /** Default 120. */
  readonly timeoutSeconds?: number;
  readonly after?: readonly Ref[];
}
type CommandOptions = Common & ({
  /** Path that the command creates; if it exists, the command does not run. */readonly creates: string;
} | {
  /** Read-only fragment that exits 0 if the command need not run, and 1 if it must; anything else is unknown. */readonly done: string; /** Why neither a path nor another resource can show this. */
  readonly reason: string;
} | {
  /** File resources that it reads: it runs once, and again after any of them has changed. */readonly freshAfter: readonly Ref[];
});
/** A command, with a way to see that it has run. Use it only if no other resource fits. */
declare function command(options: CommandOptions): Resource<string | {
  readonly [key: string]: string;
}>;
/** Content of a file: text, bytes (`readFileSync(path)`), or a `Secret`, which no report shows. */
type Content = Eventual<string | Uint8Array | Secret>;
interface DirectoryOptions {
  readonly path: string;
  /** `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number;
  /** Default `0755`. */
  readonly mode?: string;
}
/** A directory; its content is ignored. Missing parents are created, owned by root and readable for all. */
declare function directory({
  path,
  owner,
  mode
}: DirectoryOptions): Resource<PathState>;
/** Removes a directory. One with content is kept, and that is an error, because the content may be needed. */
declare function directoryAbsent(path: string): Resource<PathState>;
/** A symbolic link at `path` to `target`, which need not exist. Replaces a file, never a directory. */
declare function symlink({
  path,
  target
}: {
  path: string;
  target: string;
}): Resource<PathState>;
interface FolderOptions {
  /** Path on the host. */
  readonly path: string;
  /** The local folder: `new URL('./site/', import.meta.url)` or a path. */
  readonly from: URL | string;
  /** Owner of everything in it: `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number;
  /** Mode of directories. Default `0755`. */
  readonly mode?: string;
  /** Mode of files. Default `0644`; `0755` for a file that is executable locally. */
  readonly fileMode?: string;
}
/**
 * Copies a local folder with its content, as a list of resources: `...folder({ path, from })`. Other files in the
 * host's directory stay. The content is kept in memory during the run.
 */
declare function folder({
  path,
  from,
  owner,
  mode,
  fileMode
}: FolderOptions): Resource<PathState>[];
interface FileOptions {
  readonly path: string;
  /** Complete content, text or bytes: files are never edited in place. */
  readonly content: Content;
  /** Default `0644`. */
  readonly mode?: string;
  /** `user`, `user:group` or numbers. Default `root`. */
  readonly owner?: string | number;
  /**
   * POSIX sh that must succeed before the new content replaces the old: `visudo -cf "$file"`. `$file` is the new
   * content, under another name in the same directory.
   */
  readonly validate?: string;
  readonly after?: readonly Ref[];
}
/** A regular file, replaced atomically if it differs. Its directory must exist. */
declare function file$1({
  path,
  content,
  mode,
  owner,
  validate,
  after
}: FileOptions): Resource<PathState>;
/** Removes a file or symbolic link. Fails for a directory. */
declare function fileAbsent(path: string): Resource<PathState>;
type HostnameState = {
  readonly live: string;
  readonly file: PathState | null;
};
/**
 * The current host name, and the one at boot in /etc/hostname. Declare its entry in /etc/hosts before it, because sudo
 * resolves the name.
 */
declare function hostname(name: string): Resource<HostnameState>;
type HostsEntry = {
  readonly address: string;
  readonly names: readonly string[];
} & Json;
/** The complete /etc/hosts, now and after a boot: the host itself, then the entries in their order. */
declare function hostsEntries(entries: Eventual<readonly HostsEntry[]>): Resource<PathState>;
type ModulesState = {
  /** The given modules that are loaded or built into the kernel. */readonly loaded: readonly string[];
  readonly file: PathState | null;
};
/** Modules that are loaded now, and at boot through /etc/modules-load.d/NAME.conf. Built-in modules count as loaded. */
declare function kernelModules(modules: readonly string[], {
  name
}: {
  readonly name: string;
}): Resource<ModulesState>;
/** No longer loads the modules at boot. Loaded modules stay until then, because something may be using them. */
declare const kernelModulesAbsent: (name: string) => Resource<ModulesState>;
type Mounted = {
  readonly source: string;
  readonly type: string;
};
type UnitState = {
  /** `loaded`, `not-found`, `masked`, `bad-setting` ... */readonly load: string; /** `active`, `reloading`, `inactive`, `failed`, `activating`, `deactivating`. */
  readonly active: string; /** `enabled`, `disabled`, `static`, `masked` ...; empty if systemd knows no file. */
  readonly enabled: string; /** Its inputs that have changed since it read them. */
  readonly stale: readonly string[]; /** The unit's own file, if the resource writes it. */
  readonly file: PathState | null; /** Topmost mount at the path of a mount unit. */
  readonly mounted: Mounted | null;
};
interface MountOptions {
  /** `/dev/sdb1`, or `10.0.0.5:/srv/share`. */
  readonly what: Eventual<string>;
  readonly where: string;
  readonly type: string;
  readonly options?: readonly string[];
}
/**
 * A file system that is mounted now and at boot by its own mount unit, because fstab belongs to the installer and would
 * have to be edited in place. A change of any setting remounts it.
 */
declare function mount({
  what,
  where,
  type,
  options
}: MountOptions): Resource<UnitState>;
/** Removes the mount, now and at boot. Fails if it is in use. */
declare function mountAbsent(where: string): Resource<UnitState>;
/** Treatment of clients that are not declared (any more). */
type OtherClients = /** They lose access at once. */'removed' /** They keep access, because they are still working. */ | 'kept' /** An earlier list of this run kept their access; now they lose it. */ | 'kept until now';
interface NfsExportOptions {
  readonly path: string;
  /** Addresses or networks; no other client may mount it. */
  readonly to: Eventual<readonly string[]>;
  /** As in exports(5): `rw`, `sync`, `all_squash` ... */
  readonly options: readonly string[];
  /** Default `removed`, also while it is unknown. */
  readonly others?: Eventual<OtherClients>;
}
type ExportState = {
  /** The kernel's exports: the options of each client, sorted by client. */readonly exported: Readonly<Record<string, readonly string[]>>;
  readonly file: PathState | null;
};
/**
 * A directory served over NFS, with its own file in /etc/exports.d and `exportfs -ra`, which does not disturb clients
 * that stay. A client that is removed from the list is refused at once, even if it has the directory mounted.
 */
declare function nfsExport({
  path,
  to,
  options,
  others
}: NfsExportOptions): Resource<ExportState>;
/** Stops exporting; the directory stays. */
declare function nfsExportAbsent(path: string): Resource<ExportState>;
/** `content` is a SHA-256; `mode` octal. */
type FileState = {
  readonly content: string;
  readonly mode: string;
};
/**
 * A file on this machine, readable only for the operator: 0600, in a folder that is created with 0700 if it is missing.
 */
declare function operatorFile(path: string, content: Content): Resource<FileState, undefined>;
/**
 * Removes a file on this machine. Also removes its folder if it is empty then, and the empty folders in `above`, the
 * nearest first.
 */
declare function operatorFileAbsent(path: string, above?: readonly string[]): Resource<FileState, undefined>;
type SwapState = {
  /** Active swap devices and files. */readonly active: readonly string[]; /** Whether systemd activates its swap units at boot. */
  readonly atBoot: boolean; /** Enabled services that call `swapon` themselves. Absent if there are none. */
  readonly services?: readonly string[];
};
/**
 * Disables swap, now and at boot. Everything that systemd activates (fstab, partitions, zram-generator) depends on
 * swap.target, which is masked, so that the installer's fstab need not be edited. Packages such as zram-tools and
 * dphys-swapfile have a service that calls `swapon`; such services are disabled, whatever their name is.
 */
declare function swapOff(): Resource<SwapState>;
type SysctlState = {
  /** The declared settings that the kernel has. */readonly live: Readonly<Record<string, string>>;
  readonly file: PathState | null; /** Settings that a later file changes at boot, with its value. Absent if there are none. */
  readonly overridden?: Readonly<Record<string, string>>;
};
/** Kernel settings now, and at boot through /etc/sysctl.d/NAME.conf, e.g. `{ name: '90-kubernetes' }`. */
declare function sysctl(values: Readonly<Record<string, string | number>>, {
  name
}: {
  readonly name: string;
}): Resource<SysctlState>;
/** No longer sets them at boot. The current values stay until then, because the earlier ones are unknown. */
declare const sysctlAbsent: (name: string) => Resource<SysctlState>;
/** Data for a template: plain values, with late values and secrets at any depth. */
type TemplateData = {
  readonly [name: string]: unknown;
};
/**
 * Renders the file at `path`, e.g. `template(new URL('./config.toml', import.meta.url), { pauseImage })`. The result is
 * late if `data` has a late value, and a secret if it has one. Throws `template-invalid`.
 */
declare function template(path: URL | string, data: TemplateData): Content;
/** Like `template`, but for a text. `name` is for errors. */
declare function render(text: string, data: TemplateData, name?: string): Content;
interface SystemdUnitOptions {
  /** `nfs-server` or `nfs-server.service`. */
  readonly name: string;
  /** Starts at boot. Unchanged if undefined; a unit that cannot be enabled counts as enabled. */
  readonly enabled?: boolean;
  /** Runs now. Unchanged if undefined. */
  readonly running?: boolean;
  /** File resources that it reads at its start: it is restarted if one has changed since. */
  readonly freshAfter?: readonly Ref[];
  /** `systemctl reload` makes it read those files again, so it needs no restart for them. */
  readonly reload?: boolean;
  /**
   * POSIX sh that must succeed before the unit is started, restarted or reloaded: `nginx -t`. Otherwise it keeps
   * running unchanged.
   */
  readonly validate?: string;
  /** Content of the unit file in /etc/systemd/system; read at its start like the files of `freshAfter`. */
  readonly unitFile?: Content;
}
/** Refers to a unit, for `alters` of the resource that starts it. */
declare const unitRef: (name: string) => Ref;
/**
 * A systemd unit: its state at boot, its current state, and whether it has read the current version of its files. A
 * restart follows from that state, not from an event.
 */
declare function systemdUnit(options: SystemdUnitOptions): Resource<UnitState>;
/** Removes a unit file in /etc/systemd/system and stops the unit. A unit of a package is not changed. */
declare function systemdUnitAbsent(name: string): Resource<UnitState>;
interface WaitForOptions {
  /** The condition: `the API server to answer`. */
  readonly id: string;
  /**
   * Read-only fragment that exits 0 if the condition holds and 1 if not yet; its output is shown as the current state.
   */
  readonly script: string;
  readonly limitSeconds: number;
  /** Default 2. */
  readonly everySeconds?: number;
  /** Advice if the condition is never reached. */
  readonly next: string;
  readonly after?: readonly Ref[];
}
/** A condition that becomes true by itself: `apply` waits for it within a limit, and reports the current state. */
declare function waitFor(options: WaitForOptions): Resource<{
  readonly met: boolean;
  readonly detail: string;
}>;
declare namespace index_d_exports {
  export { AptPackage, Content, HostsEntry, TemplateData, aptHold, aptHoldAbsent, aptPackages, aptPackagesAbsent, aptRepository, aptRepositoryAbsent, assertion, command, directory, directoryAbsent, file$1 as file, fileAbsent, folder, group$1 as group, groupAbsent, hostname, hostsEntries, kernelModules, kernelModulesAbsent, mount, mountAbsent, nfsExport, nfsExportAbsent, operatorFile, operatorFileAbsent, render, swapOff, symlink, sysctl, sysctlAbsent, systemdUnit, systemdUnitAbsent, template, unitRef, user, userAbsent, waitFor };
}
type Functions = typeof index_d_exports;
/**
 * The catalogue for playbooks, which have no type checker: a misspelt option, or a value of the wrong type, is an error
 * at its line instead of being ignored.
 */
declare const resources: Functions;
/** Read access to the cluster. It includes dry runs, because the API stores nothing of them. */
type ClusterReader = any;
/** Write access to the cluster, including reads. */
type ClusterWriter = any;
/** The lab's Kubernetes cluster. Absent until its control plane has an admin.conf. */
declare const cluster: ApiTarget<ClusterReader, ClusterWriter>;
/** `digest` is `sha256:<hex>`. */
type Blob = {
  readonly digest: string;
  readonly bytes: number;
} & ({
  readonly file: string;
} | {
  readonly content: Buffer;
});
/** One image, as a registry stores it. */
interface Image {
  readonly manifest: {
    readonly mediaType: string;
    readonly content: Buffer;
    readonly digest: string;
  };
  /** The configuration and the layers. */
  readonly blobs: readonly Blob[];
}
/**
 * The lab's registry. Reads use the read-only listener; the password is only used for pushes. If the registry cannot be
 * reached and has no configuration on the host, it is absent.
 */
declare const registry$1: ApiTarget<RegistryReader, RegistryWriter>;
interface RegistryReader {
  /** Digest of the tag's image, `sha256:...`. */
  digestOf(repository: string, tag: string): Promise<Answer<string>>;
}
interface RegistryWriter {
  push(repository: string, tag: string, image: Image): Promise<void>;
}
/** Shows what the inventory's lab would cost; needs no account. */
declare const estimate: () => Step;
/** Shows the cost of each lab in the account, per hour and so far. */
declare function cost(): Step;
/** Lists expired labs. Throws `labs-expired` if there are any. */
declare function expired(): Step;
/** This machine as a target of plays, under the name that summaries use for what hosts share. */
declare const thisMachine: {
  group?: string;
  open(lab: Reach): Promise<Answer<ApiSession<undefined, undefined>>>;
  name: string;
};
/**
 * Creates the certificates and tokens of the lab's systems, renews certificates before they expire, and provides both
 * to roles, with the addresses of the nodes. Prints nothing for a lab whose systems have none.
 */
declare function credentials(): Step;
/** Removes the client credentials on this machine, including those of systems that the lab no longer has. */
declare function noClients(): Step;
interface Show {
  /** Waits for Enter before each scene but the first. */
  readonly pause: boolean;
  /** Name of the only system to show; all of them without it. */
  readonly system?: string | undefined;
}
/** Refuses if there is nothing to show, and asks for confirmation. */
declare const confirmDemo: ({
  pause,
  system
}: Show) => Step;
/** Demonstrates the lab's systems: each command with its output. `keep` leaves the demo's files in place. */
declare function demo({
  keep,
  pause,
  system: name
}: Show & {
  readonly keep: boolean;
}): Step;
/**
 * Collects states and logs of hosts, nodes and pods in one archive, mode 0600. Secrets are not read; keys, tokens and
 * everything that this run has marked as secret are masked. Throws `file-unwritable`, and `nothing-to-gather` (exit 69)
 * if nothing in the lab answers.
 */
declare function diagnose(file: string | undefined): Step;
/**
 * Looks for what would stop an `up`: on this machine, in the plays' own refusals in check mode, on the hosts and
 * between them. Reports everything that it finds; exits with 70 if there is anything.
 */
declare function doctor(plays: readonly Step[]): Step;
/**
 * Makes sure that the lab's images can be built on this machine before anything else is created: otherwise a run would
 * fail only after the whole cluster is up. On a machine of local hosts it installs what is missing.
 */
declare function imageBuilder(): Step;
/** Prints, after a run that has changed something, the commands to start using the lab. */
declare const whatNow: () => Step;
/**
 * Opens a shell on a host with the system's ssh, the lab's key and the host's known key, or runs `command` there, which
 * the remote shell parses as one line. The run exits with the status of the shell; with 69 if there was none, and if it
 * ended with 255 or by a signal, because ssh does not distinguish these.
 */
declare function login(host: string, command?: readonly string[], stdio?: StdioOptions): Step;
/** Fetches the cluster's kubeconfig to `file`, or into the lab's folder, and prints how to use it. */
declare function kubeconfig(file: string | undefined): Step;
/**
 * Ends a run that needs a cluster if there is none, or if not all hosts are built and started, with one error instead
 * of one per check. Throws `no-cluster` or `host-not-running`, exit 69.
 */
declare function needCluster(): Step;
/** Builds the missing parts of the mirror that the inventory uses. Prints nothing if it uses none. */
declare function mirror(): Step;
/** Deletes all pods of a system. Its workloads make new ones; a pod that no workload made needs its manifest again. */
declare const deletePods: (name: string) => Step;
/**
 * Asks, before anything is done, whether to remove what the inventory no longer lists: the user need not wait for the
 * question, and a run that cannot ask has changed nothing. Tells roles that nodes will leave; they are served until
 * then.
 */
declare function askToRetire(): Step;
/**
 * Drains and deletes nodes that the inventory no longer lists, performs `after`, then removes their hosts. Asks first
 * if no earlier step has. Prints nothing if there are none.
 */
declare function retire(after?: Step): Step;
declare const addons: Role<{}>;
declare const base: Role<{
  /** Minimum size of the file system that holds /var, for images and the data of pods. */readonly minDiskGiB: 10; /** Minimum free space on it, also when the host is full of images. */
  readonly minFreeMiB: 512;
  readonly maxClockSkewSeconds: 30;
}>;
declare const clients: Role<{}>;
/** For users' own playbooks: the role `clients` does this for every system of the lab. */
declare const fileManager: Role<{
  readonly variant: "none";
}>;
declare const containerd: Role<{}>;
declare const controlPlane: Role<{
  /** Additional names and addresses of the API, for users with their own kubeconfig. */readonly certSANs: readonly string[]; /** kubeadm checks that may fail, by kubeadm's names: `NumCPU`, `Mem`. */
  readonly ignorePreflightErrors: readonly string[];
}>;
declare const flannel: Role<{}>;
declare const images: Role<{
  /** Folders of images/, in addition to those of the lab's systems. */readonly names: readonly ["probe"]; /** Platform of the nodes. */
  readonly platform: "linux/amd64"; /** Registry to push to: `docker.io` or another that nodes can pull from; empty means the lab's own. */
  readonly registry: ""; /** Prefix of the image names there: a user, an organisation, `project/repository`. */
  readonly account: ""; /** User for the login, if it is not the account: `AWS`, `org+robot`, `_json_key`. */
  readonly user: ""; /** File on this machine with the password, absolute or in `~/`, readable only by its owner. */
  readonly passwordFile: ""; /** File on this machine with the registry's certificate authority, if it is not a public one. */
  readonly caFile: "";
}>;
declare const kubernetes: Role<{}>;
declare const loadBalancer: Role<{
  readonly installed: false;
}>;
declare const localStorage: Role<{
  /** As in the nfs-server role: pods run as this user. */readonly uid: 10001;
}>;
declare const manifests: Role<{
  /** In addition to those of the lab's systems. */readonly folders: readonly string[]; /** Seconds until the objects of one file must be ready. */
  readonly readySeconds: 600; /** Folder of the volumes on the storage host; defaults to the exported folder. */
  readonly storagePath: "/mnt/nfs-share"; /** Platform of the images that templates name. */
  readonly platform: "linux/amd64";
}>;
declare const nameServer: Role<{
  readonly installed: false;
}>;
declare const nfsClient: Role<{
  /** Also volumes of iSCSI targets. The lab has none. */readonly iscsi: false;
}>;
declare const nfsServer: Role<{
  readonly path: "/mnt/nfs-share"; /** Folders in it, in addition to those of the lab's systems. */
  readonly folders: readonly ["FileManagerDir"]; /** Owner of all files: pods run as this user, and root is squashed. */
  readonly uid: 10001; /** A fixed port for firewalls: by default mountd takes a random one at each start. */
  readonly mountdPort: 20048;
  readonly nodes: AddressesOf;
}>;
/** Applied after nodes that leave the cluster were drained. */
declare const nfsServerNarrowed: Role<{}>;
declare const nodeImages: Role<{}>;
declare const registry: Role<{
  readonly folder: "/var/lib/docker-registry";
}>;
declare const worker: Role<{}>;
declare namespace roles_d_exports {
  export { addons, base, clients, containerd, controlPlane, fileManager, flannel, images, kubernetes, loadBalancer, localStorage, manifests, nameServer, nfsClient, nfsServer, nfsServerNarrowed, nodeImages, registry, worker };
}
/**
 * Prints one line per host: its state at the provider, whether it answers, and its state in the cluster. Then the pods
 * that are not ready, and other causes of trouble for pods. A host or cluster that does not answer is reported as such.
 * Throws `lab-not-ready`, exit 69 if something does not exist or answer, else 70.
 */
declare function status(): Step;
/** Serves the mirror to the lab if it is the source, and tells roles where to install from. */
declare function supply(): Step;
/** Stops serving the mirror, even if the inventory or `--source` now names another source. The built files are kept. */
declare function noSupply(): Step;
interface Choice {
  /** Also checks that delete, stop and restart things. */
  readonly disturb: boolean;
  /** Name of the only system to check; all of them and the lab itself without it. */
  readonly system?: string | undefined;
  /** Ids of the only checks to run. */
  readonly ids?: readonly string[] | undefined;
}
/** The acceptance checks of the lab and its systems. */
declare const verifyLab: ({
  disturb,
  system: name,
  ids
}: Choice) => Step;
/** Asks before disruptive checks. Throws a usage error if there are none, or if the answer is no. */
declare const confirmDisturbing: ({
  system: name
}?: Pick<Choice, 'system'>) => Step;
declare namespace vocabulary_d_exports {
  export { Secret, askSecret, askToRetire, askToSpend, cluster, confirmDemo, confirmDisturbing, confirmName, cost, credentials, defineRole, deletePods, demo, diagnose, doctor, estimate, expired, forgetLab, hosts$1 as hosts, imageBuilder, inOrder, kubeconfig, login, mirror, needCluster, noClients, noHosts, noSupply, onlyRoles, parallel, play, refuseUnknownGroups, refuseUnknownTakeOver, registry$1 as registry, resources, retire, roles_d_exports as roles, secretFile, status, strictWords, supply, thisMachine, verifyLab, whatNow };
}
/** Wraps the words or roles of a playbook: an unknown name is refused with the closest one as a suggestion. */
declare function strictWords<T extends object>(playbook: string, what: string, words: T): T;
/**
 * Refuses a play for an unknown group or host, which would run on no host and succeed. Groups that the lab's own roles
 * use may be empty.
 */
declare function refuseUnknownGroups(playbook: string, steps: readonly Step[], {
  groups,
  hosts,
  file
}: Pick<LabHosts, 'groups' | 'hosts' | 'file'>, labGroups: readonly string[]): void;
/** Roles named by `--only`; undefined without it. Throws `unknown-role` for a role that no play uses. */
declare function onlyRoles(only: string | undefined, played: readonly {
  readonly name: string;
}[]): string[] | undefined;
/** Refuses `--take-over` of a host that the lab does not have: the intended host would be left unchanged. */
declare function refuseUnknownTakeOver(takeOver: readonly string[], {
  hosts,
  file
}: Pick<LabHosts, 'hosts' | 'file'>): void;
/**
 * Steps that a playbook performs, in order. Its own roles are made with `defineRole` and `resources`; roles in
 * TypeScript are imported inside this function, where TypeScript can be loaded, which takes a second longer.
 */
type Steps = (words: typeof vocabulary_d_exports, options: Options) => readonly Step[] | Promise<readonly Step[]>;
/** @type {import('./program/steps.ts').Steps} */
declare const labPlays: Steps;
/**
 * Runs a playbook as a program.
 * @param {string} name
 * @param {import('./program/about.ts').About} about
 * @param {import('./program/steps.ts').Steps} steps
 */
declare function playbook(name: string, about: About, steps: Steps): Promise<void>;
export { type About, type Late, type Options, type Role, type RoleView, Secret, type Step, type Steps, askSecret, defineRole, labPlays, playbook, resources, secretFile };