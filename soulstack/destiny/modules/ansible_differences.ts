// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides where a role would give another result than under `ansible-playbook`. The sender asks
 * about what the role's files show for certain, and the agent about everything that happens.
 *
 * @module
 */

import { CONTROL_NODE, shortNameOf } from "./ansible_actions.ts";

/** The values of the parameter `accept_differences`. */
export const DIFFERENCES = [
  "ansible_cfg",
  "connection",
  "control_node",
  "missing_variables",
  "other_hosts",
  "python",
  "run_once",
  "throttle",
] as const;

export type Difference = (typeof DIFFERENCES)[number];

export interface TaskUse {
  readonly kind: "task";
  readonly action: string;
  readonly delegate: string | null;
  readonly runsOnce: boolean;
  /** 0 for no limit. */
  readonly throttle: number;
  /** Whether the task has `become: false`. */
  readonly isUnprivileged: boolean;
}

/**
 * Something that a role does. A `hostvar` is a variable of another host, or `*` for all. A `special`
 * variable is one that Ansible sets, and that is not known to be equal. A `plugin` is a filter, test
 * or action that reads the machine on which it runs.
 */
export type Use =
  | TaskUse
  | { readonly kind: "hostvar" | "variable" | "file" | "setting"; readonly name: string }
  | { readonly kind: "special" | "sudo"; readonly name: string }
  | { readonly kind: "plugin"; readonly name: string; readonly reads: string }
  | { readonly kind: "lookup"; readonly name: string; readonly term: string }
  | { readonly kind: "python"; readonly fault: string };

/** The circumstances of a role on one host. */
export type Circumstances = {
  readonly connection: "ssh" | "local" | "agent";
  /** The number of hosts that run the role at a time, and in all. */
  readonly batchSize: number;
  readonly playSize: number;
  /** The variables that other hosts have, but that are not sent. */
  readonly withheld: readonly string[];
  /** The variables that roles set while they run, and that no inventory has. */
  readonly computed: readonly string[];
  /** The variables of other hosts that are sent. */
  readonly shared: readonly string[];
  /** Why each variable of this host is not available, and what to do. */
  readonly missing: Readonly<Record<string, string>>;
};

/** The variables of other hosts that every role gets, unless they are encrypted. */
export const ADDRESS_VARIABLES = ["host", "port", "user"]
  .flatMap((key) => [`ansible_${key}`, `ansible_ssh_${key}`]);

/** Actions that change nothing, and whose results nothing keeps. */
const REPORTING =
  /^(?:assert|debug|fail|pause|meta|validate_argument_spec|(?:import|include)_(?:role|tasks)|include)$/;
/** Actions that do not depend on the machine or user that runs them. */
const IN_MEMORY = /^(?:set_fact|set_stats|include_vars|group_by)$/;
/** Actions that prepare files on the control node for a later copy, which works on a host too. */
const STAGING = /^(?:get_url|unarchive|tempfile|git)$/;
const STAGING_HELP = /^(?:file|stat|find|slurp)$/;
const NETWORK = /^(?:uri|wait_for)$/;

/**
 * The lookups that give the same on every machine. They read only their terms, the variables, the
 * network, or files, and the agent checks each file. A collection's lookup also has its short name.
 */
const EQUAL_LOOKUPS: ReadonlySet<string> = new Set(
  `csvfile dict file fileglob first_found indexed_items ini inventory_hostnames items list nested
  random_choice sequence subelements template together unvault url varnames vars
  community.general.cartesian community.general.collection_version
  community.general.dependent community.general.dig
  community.general.filetree community.general.flattened community.general.merge_variables
  community.general.random_pet community.general.random_string community.general.random_words
  ansible.utils.get_path ansible.utils.index_of ansible.utils.to_paths ansible.utils.validate`
    .split(/\s+/).flatMap((name) => [name, name.replace(/.*\./, "")]),
);

function isOnControlNode({ delegate }: TaskUse): boolean {
  return delegate !== null && CONTROL_NODE.includes(delegate);
}

/** Whether the task does nothing on the host. */
export function isInert(action: string): boolean {
  return [REPORTING, IN_MEMORY].some((pattern) => pattern.test(shortNameOf(action)));
}

export function stagesFiles(use: Use): boolean {
  return use.kind === "task" && isOnControlNode(use) && STAGING.test(shortNameOf(use.action));
}

type Verdict = readonly [Difference, problem: string] | undefined;

function judgeTask(use: TaskUse, on: Circumstances, hasStaged: boolean): Verdict {
  const action = shortNameOf(use.action);
  const isDelegated = isOnControlNode(use);
  if (REPORTING.test(action) || stagesFiles(use)) return undefined;
  if (isDelegated && hasStaged && STAGING_HELP.test(action)) return undefined;
  if (use.runsOnce && on.batchSize > 1) {
    return [
      "run_once",
      'Each host runs the role by itself, so "run_once" would run this task on every host: use "serial: 1", or "run_once" on a task of the scenario',
    ];
  }
  if (action === "group_by" && on.playSize > 1) {
    return [
      "other_hosts",
      'Each host runs the role by itself, so the group of "group_by" would lack the other hosts: put the group into the inventory',
    ];
  }
  if (IN_MEMORY.test(action)) return undefined;
  if (use.throttle > 0 && use.throttle < on.batchSize) {
    return [
      "throttle",
      'Each host runs the role by itself, so "throttle" would not limit this task: give the role "serial"',
    ];
  }
  if (isDelegated && on.connection !== "local" && !NETWORK.test(action)) {
    return [
      "control_node",
      "This task is meant for the control node, but would run on the managed host: move it out of the role",
    ];
  }
  if (use.isUnprivileged && !isDelegated && Object.hasOwn(on.missing, "ansible_user")) {
    return [
      "connection",
      'An agent has no login user, so "become: false" would run this task as root: give "ansible_user" in "vars"',
    ];
  }
  return undefined;
}

function judgeSpecial(name: string): Verdict {
  return [
    "control_node",
    `The variable "${name}" would describe the managed host's own Ansible, and not the control node's: pass the value in "vars"`,
  ];
}

function judgeHostvar(name: string, { shared, withheld, computed }: Circumstances): Verdict {
  if (withheld.includes(name)) {
    return [
      "other_hosts",
      `The variable "${name}" of other hosts may be secret, and is not sent: name it in "hostvars"`,
    ];
  }
  if (shared.includes(name) || ADDRESS_VARIABLES.includes(name)) return undefined;
  if (name === "inventory_dir" || name === "inventory_file") return judgeSpecial(name);
  if (name !== "*" && !name.startsWith("ansible_") && !computed.includes(name)) return undefined;
  const subject = name === "*" ? "all variables" : `the fact or result "${name}"`;
  return [
    "other_hosts",
    `Each host runs the role by itself, and cannot read ${subject} of another: put the values into the inventory and name them in "hostvars", or pass them in "vars"`,
  ];
}

function judgeVariable(name: string, { missing, batchSize, playSize }: Circumstances): Verdict {
  if (Object.hasOwn(missing, name)) {
    const difference = ADDRESS_VARIABLES.includes(name) ? "connection" : "missing_variables";
    return [difference, `The variable "${name}" is not available, because ${missing[name]}`];
  }
  const isBatch = name === "ansible_play_batch" || name === "play_hosts";
  if (!isBatch || batchSize === 1 || batchSize === playSize) return undefined;
  return [
    "other_hosts",
    `"${name}" would lack the other hosts of the batch: use "ansible_play_hosts", or batches of one host`,
  ];
}

/** `term` is empty for an `env` lookup of a variable that is set. */
function isEqualLookup(name: string, term: string, isLocal: boolean): boolean {
  switch (name) {
    case "env":
      return isLocal && term === "";
    case "password":
      return term.startsWith("/dev/null") || isLocal && /^[/~]/.test(term);
    case "pipe":
    case "lines":
      return isLocal || /^date\b[^;|&`$]*$/.test(term);
    default:
      return EQUAL_LOOKUPS.has(name) || isLocal && name !== "config";
  }
}

function judgeLookup(name: string, term: string, { connection }: Circumstances): Verdict {
  if (isEqualLookup(name, term, connection === "local")) return undefined;
  return [
    "control_node",
    `The lookup "${name}" would not read from the control node, but from the managed host: pass the value in "vars"`,
  ];
}

function judge(use: Use, on: Circumstances, hasStaged: boolean): Verdict {
  switch (use.kind) {
    case "task":
      return judgeTask(use, on, hasStaged);
    case "hostvar":
      return judgeHostvar(use.name, on);
    case "variable":
      return judgeVariable(use.name, on);
    case "lookup":
      return judgeLookup(use.name, use.term, on);
    case "special":
      return judgeSpecial(use.name);
    case "sudo":
      return [
        "connection",
        `An agent has no login user, so "${use.name}" would be undefined: give "ansible_user" in "vars", or as a trait`,
      ];
    case "plugin":
      if (on.connection === "local") return undefined;
      return [
        "control_node",
        `The plug-in function "${use.name}" would read the ${use.reads} of the managed host, and not of the control node: pass the value in "vars"`,
      ];
    case "setting":
      return [
        "ansible_cfg",
        `The setting "${use.name}" can change the result of a role, but is not applied: make the role work without it, and remove it`,
      ];
    case "python":
      return ["python", use.fault];
    case "file":
      if (/^[/~]/.test(use.name) && (hasStaged || on.connection === "local")) return undefined;
      return [
        "control_node",
        `The host does not have "${use.name}" of the control node: commit it to files/, templates/ or vars/, and give its whole name in the role or in "vars"`,
      ];
  }
}

/** Returns why a role must not go on. `hasStaged` says that it has prepared files for a copy. */
export function findDifference(
  use: Use,
  on: Circumstances,
  accepted: readonly string[],
  hasStaged = false,
): string | undefined {
  const [difference, problem] = judge(use, on, hasStaged) ?? [];
  if (difference === undefined || accepted.includes(difference)) return undefined;
  return `${problem}. To run the role all the same, add ${difference} to "accept_differences"`;
}
