// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the adapter for Ansible, and the files that an agent downloads for a module. @module */

import { DIFFERENCES } from "./ansible_differences.ts";
import { matching } from "./forms.ts";
import { type ModuleState, optional, preset, required } from "./module_state.ts";
import { STREAMS } from "./output_streams.ts";

export const ANSIBLE = "core.ansible.run";
export const ROLE = "core.ansible.role";

export const ROLE_NAME = matching(/^\w[\w.-]*$/, 'a name such as "nginx" or "my.tools.nginx"');

const PYTHON = preset("string", "python3", "The interpreter on the host.");

export const ANSIBLE_STATES = {
  [ANSIBLE]: {
    description:
      "Runs [a module of your Ansible installation](../soul-stack/ansible.md), and returns its result.",
    params: {
      module: required("string", "The module's full name.", {
        form: matching(/^\w+\.\w+\.\w+$/, 'a name such as "ansible.builtin.stat"'),
      }),
      args: optional("object", "The module's parameters.", { secret: true }),
      python: PYTHON,
    },
    result: [],
    hasAnyResult: true,
  },
  [ROLE]: {
    description:
      "Applies [an Ansible role](../soul-stack/ansible-roles.md) with ansible-core on the host.",
    params: {
      name: required("string", "A folder in `roles/`, or the full name of a collection's role.", {
        form: ROLE_NAME,
      }),
      vars: optional("object", "The role's variables. Jinja in them is not evaluated.", {
        secret: true,
      }),
      tasks_from: optional("string", "The file in the role's `tasks/` to run instead of `main`.", {
        form: matching(/^\w[\w.-]*(?:\/\w[\w.-]*)*$/, 'a file name such as "install.yml"'),
      }),
      hostvars: optional("names", "The inventory variables of other hosts that the role may read."),
      accept_differences: optional(
        "names",
        "Runs the role in spite of these [differences](../soul-stack/ansible-roles.md#differences-from-ansible-playbook).",
        { enum: DIFFERENCES },
      ),
      python: PYTHON,
      journal: optional("object", "The role's open work. The run sets this parameter.", {
        secret: true,
      }),
      play: optional("object", "The role's inventory. The run sets this parameter.", {
        secret: true,
      }),
      bundle: optional("object", "The role's files. The run sets this parameter.", {
        secret: true,
      }),
    },
    result: ["tasks"],
  },
} as const satisfies Record<string, ModuleState>;

/** Returns `stdout_lines` and `stderr_lines`, which Ansible adds to the result of a module. */
export function outputLinesOf(result: Readonly<Record<string, unknown>>): Record<string, string[]> {
  return Object.fromEntries(
    STREAMS.filter((stream) => stream in result).map((stream) => {
      const lines = String(result[stream] ?? "").split(/\r\n|[\n\r\v\f\x85\u2028\u2029]/);
      return [`${stream}_lines`, lines.at(-1) === "" ? lines.slice(0, -1) : lines];
    }),
  );
}

/**
 * An agent asks for Ansible's files as for a plug-in, with this prefix and a name in place of the
 * digest: that of a module, or of a collection for its `module_utils`.
 */
export const ANSIBLE_DOWNLOAD = "ansible:";

/** The answer to such a request, which is sent as JSON in gzip. */
export interface AnsibleFiles {
  /** Python sources by their path below the import root. */
  readonly files: Readonly<Record<string, string>>;
  /** The collections whose `module_utils` these files mention. */
  readonly needs: readonly string[];
  /** Of a module: its name in Python. */
  readonly main?: string;
  /** Of a module: whether Ansible runs an action plug-in in front of it. */
  readonly hasAction?: boolean;
}
