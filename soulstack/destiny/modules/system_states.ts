// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What the modules for users, groups, cron, mounts and kernel settings take and give.
 *
 * @module
 */

import { FILE_NAME, LINE, matching, OPERAND, PATH, WORD } from "./forms.ts";
import { type ModuleState, optional, preset, required } from "./module_state.ts";
import { SCHEDULE } from "./schedule.ts";

const ACCOUNT = {
  name: required("string", "The name.", {
    form: matching(
      /^(?=.{1,32}$)[a-z_][a-z\d_.-]*\$?$/,
      'at most 32 small letters, digits, "_", "." and "-", beginning with a letter or "_"',
    ),
  }),
};
const id = optional("integer", "The number. An existing account with another one fails the task.", {
  min: 0,
  max: 2 ** 32 - 2,
});
const system = preset("boolean", false, "Take a new number from the range of the system.");
// cron passes over files with a dot in their name.
const JOB = {
  name: required("string", "Names the file in `/etc/cron.d`.", {
    form: matching(/^[\w-]{1,200}$/, 'a name of letters, digits, "_" and "-"'),
  }),
};
const MOUNT_POINT = { path: required("string", "The mount point.", { form: PATH }) };
const MOUNT = {
  ...MOUNT_POINT,
  source: required("string", "Device, `UUID=…`, `LABEL=…`, share or directory.", { form: OPERAND }),
  fstype: required("string", "Type of the file system.", { form: WORD }),
  opts: preset("string", "defaults", "Options, with commas between them.", { form: WORD }),
};
const KERNEL_KEY = matching(/^\w[\w@:-]*(?:[./][\w@:-]+)+$/, 'a key such as "vm.swappiness"');

export const SYSTEM_STATES = {
  "core.user.present": {
    description: "A user. What the task names is corrected for an existing one.",
    params: {
      ...ACCOUNT,
      uid: id,
      shell: optional("string", "Login shell.", { form: PATH }),
      home: optional("string", "Home directory; neither created nor moved.", { form: PATH }),
      group: optional("scalar", "Primary group; by default one with the user's name.", {
        form: OPERAND,
      }),
      groups: optional("strings", "Further groups; others of the user stay.", { form: OPERAND }),
      system,
    },
    result: ["name", "created"],
  },
  "core.user.absent": {
    description: "No such user. The user's files stay.",
    params: ACCOUNT,
    result: ["name"],
  },
  "core.group.present": {
    description: "A group.",
    params: { ...ACCOUNT, gid: id, system },
    result: ["name", "created"],
  },
  "core.group.absent": { description: "No such group.", params: ACCOUNT, result: ["name"] },
  "core.cron.present": {
    description: "A job of cron, in a file of its own.",
    params: {
      ...JOB,
      schedule: required("string", "Five fields, or a word such as `@daily`.", { form: SCHEDULE }),
      command: required("string", "One line for the shell; `%` needs no backslash.", {
        form: OPERAND,
      }),
      user: preset("string", "root", "Who runs it.", { form: WORD }),
    },
    result: ["path"],
  },
  "core.cron.absent": { description: "No such job.", params: JOB, result: ["path"] },
  "core.mount.present": {
    description:
      "A file system is mounted and stands in `/etc/fstab`. Other options remount it; another source at the path fails the task.",
    params: MOUNT,
    result: ["mounted", "in_fstab"],
  },
  "core.mount.mounted": {
    description: "As `core.mount.present`, without touching `/etc/fstab`.",
    params: MOUNT,
    result: ["mounted"],
  },
  "core.mount.absent": {
    description: "Nothing is mounted at a path, nor named for it in `/etc/fstab`.",
    params: MOUNT_POINT,
    result: ["mounted"],
  },
  "core.mount.unmounted": {
    description: "Nothing is mounted at a path. `/etc/fstab` is not touched.",
    params: MOUNT_POINT,
    result: ["mounted"],
  },
  "core.sysctl.present": {
    description: "One setting of the kernel, running and stored. Other lines of its file stay.",
    params: {
      name: required("string", "The key.", { form: KERNEL_KEY }),
      value: required("scalar", "The value.", { form: LINE }),
      filename: optional("string", "File in `/etc/sysctl.d`; by default named after the key.", {
        form: FILE_NAME,
      }),
    },
    result: ["name", "value", "path"],
  },
  "core.sysctl.applied": {
    description: "A whole file of settings of the kernel, running and stored.",
    params: {
      settings: required("map", "Keys and values.", { form: LINE, keyForm: KERNEL_KEY }),
      filename: required("string", "File in `/etc/sysctl.d`.", { form: FILE_NAME }),
      reload: preset("string", "auto", "Set the running values that differ, all, or none.", {
        enum: ["auto", "always", "never"],
      }),
      ignore_failures: preset("boolean", false, "Only warn of keys that this kernel lacks."),
    },
    result: ["path", "settings"],
  },
} as const satisfies Record<string, ModuleState>;
