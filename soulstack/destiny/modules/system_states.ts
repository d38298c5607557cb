// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the parameters and results of the modules for users, groups, cron jobs, mounts and
 * kernel settings.
 *
 * @module
 */

import { FILE_NAME, LINE, matching, OPERAND, PATH, WORD } from "./forms.ts";
import { type ModuleState, optional, preset, required } from "./module_state.ts";
import { SCHEDULE } from "./schedule.ts";
import { keyOf } from "./ssh_key.ts";

const ACCOUNT = {
  name: required("string", "The name.", {
    form: matching(
      /^(?=.{1,32}$)[a-z_][a-z\d_.-]*\$?$/,
      'at most 32 lowercase letters, digits, "_", "." and "-", beginning with a letter or "_"',
    ),
  }),
};
const id = optional(
  "integer",
  "Numeric ID. The task fails if the account exists with another ID.",
  {
    min: 0,
    max: 2 ** 32 - 2,
  },
);
const system = preset("boolean", false, "Allocate the ID from the range for system accounts.");
// cron ignores files with a dot in their name.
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
    description: "Creates a user, or updates the given attributes of an existing user.",
    params: {
      ...ACCOUNT,
      uid: id,
      shell: optional("string", "Login shell.", { form: PATH }),
      home: optional("string", "Home directory. Its content is not moved.", { form: PATH }),
      groups_absent: optional("strings", "Supplementary groups that the user must not be in.", {
        form: OPERAND,
      }),
      create_home: preset("boolean", false, "Create a missing home directory from `/etc/skel`."),
      comment: optional("string", "Full name or description (GECOS).", {
        form: matching(/^[^:\0\r\n]*$/, 'one line without ":"'),
      }),
      password_hash: optional(
        "string",
        'Hash from `mkpasswd` or `openssl passwd -6`; `"!"` for no password.',
        {
          secret: true,
          form: matching(
            /^(?:[!*]+|!*\$\w+\$[\w$./=,+-]+)$/,
            'a hash that begins with "$", or "!"',
          ),
        },
      ),
      ssh_keys: optional("strings", "Lines of `~/.ssh/authorized_keys`. Implies `create_home`.", {
        // A private key that was given by mistake must not appear in the message.
        secret: true,
        form: {
          wanted: 'public SSH keys, one line each, such as "ssh-ed25519 AAAA… name"',
          fits: (text) => LINE.fits(text.trim()) && keyOf(text) !== undefined,
        },
      }),
      ssh_keys_exclusive: preset(
        "boolean",
        false,
        "Remove the keys that `ssh_keys` does not list.",
      ),
      group: optional("scalar", "Primary group; by default one with the user's name.", {
        form: OPERAND,
      }),
      groups: optional("strings", "Supplementary groups to add; the user keeps other groups.", {
        form: OPERAND,
      }),
      system,
    },
    result: ["name", "created"],
  },
  "core.user.absent": {
    description: "Removes a user. Keeps the user's files.",
    params: ACCOUNT,
    result: ["name"],
  },
  "core.group.present": {
    description: "A group.",
    params: { ...ACCOUNT, gid: id, system },
    result: ["name", "created"],
  },
  "core.group.absent": { description: "Removes a group.", params: ACCOUNT, result: ["name"] },
  "core.cron.present": {
    description: "A job of cron, in a file of its own.",
    params: {
      ...JOB,
      schedule: required("string", "Five fields, or a word such as `@daily`.", { form: SCHEDULE }),
      command: required("string", "One line for the shell; `%` needs no backslash.", {
        form: OPERAND,
      }),
      user: preset("string", "root", "User that runs the job.", { form: WORD }),
    },
    result: ["path"],
  },
  "core.cron.absent": { description: "Removes a cron job.", params: JOB, result: ["path"] },
  "core.mount.present": {
    description:
      "A file system is mounted and listed in `/etc/fstab`. Changed options cause a remount; another source at the path fails the task.",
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
    description:
      "Sets one kernel parameter, at runtime and in a file. Other lines of its file stay.",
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
    description: "Writes a whole file of kernel parameters and sets them at runtime.",
    params: {
      settings: required("map", "Keys and values.", { form: LINE, keyForm: KERNEL_KEY }),
      filename: required("string", "File in `/etc/sysctl.d`.", { form: FILE_NAME }),
      reload: preset(
        "string",
        "auto",
        "Which values to set at runtime: those that differ, all, or none.",
        {
          enum: ["auto", "always", "never"],
        },
      ),
      ignore_failures: preset("boolean", false, "Only warn of keys that this kernel lacks."),
    },
    result: ["path", "settings"],
  },
} as const satisfies Record<string, ModuleState>;
