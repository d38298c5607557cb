// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares the parameters and results of the modules for packages, package repositories, services
 * and commands.
 *
 * @module
 */

import { ATTRIBUTES } from "./file_states.ts";
import { FILE_NAME, matching, parseDurationMs, PATH, pathMatching, WORD } from "./forms.ts";
import { type Form, type ModuleState, optional, preset, required } from "./module_state.ts";

// apt interprets a trailing "-" as "remove this package".
const NAME = String.raw`\w[\w.+:-]*(?<!-)`;
const VERSION = String.raw`\w[\w.+:~^@-]*(?<!-)`;
const PACKAGES = {
  name: required("names", "One package, or a list.", {
    form: matching(new RegExp(`^${NAME}$`), "the name of one package"),
  }),
};
const allow_remove = preset(
  "boolean",
  false,
  "With apt, also remove conflicting packages that the new ones do not replace.",
);
const UNIT = {
  name: required("string", "One service or unit.", {
    form: matching(/^\w[\w.@:\\-]*$/, "the name of one service"),
  }),
};
const RELOADED_UNIT = {
  ...UNIT,
  daemon_reload: preset(
    "string",
    "auto",
    "When to run `systemctl daemon-reload`. A reload does not count as a change.",
    { enum: ["auto", "always", "never"] },
  ),
};
const UPTIME: Form = {
  wanted: 'a duration, such as "30s"',
  fits: (text) => parseDurationMs(text) !== undefined,
};
const REPOSITORY = {
  name: required("string", "Base name of the repository's file and key file.", { form: FILE_NAME }),
  dest: optional("string", "Path of the repository file, if not the default.", { form: PATH }),
};
const URI = {
  form: matching(
    /^[a-z][a-z\d+.-]*:[^\s\0#]+$/i,
    'an address such as "https://example.org/debian"',
  ),
  secret: true,
} as const;
const COMMAND = { form: matching(/^[^\0]+$/, "a command") };
const TEXT = matching(/^[^\0]*$/, "text without a zero byte");
const SETTING = {
  user: optional("scalar", "User that runs the command, `unless` and `onlyif`.", { form: WORD }),
  cwd: optional("string", "Working directory; `/` by default.", { form: PATH }),
  env: optional("map", "Environment variables in addition to `PATH`, `HOME` and `LC_ALL=C`.", {
    secret: true,
    form: TEXT,
    keyForm: matching(/^[^=\0]+$/, "the name of a variable"),
  }),
  stdin: optional("string", "Standard input; use it to pass secrets.", { secret: true }),
  creates: optional("string", "Do not run if this path exists.", { form: PATH }),
  unless: optional("scalar", "Do not run if this shell command succeeds.", COMMAND),
  onlyif: optional("scalar", "Do not run if this shell command fails.", COMMAND),
  dry_run_guards: preset(
    "boolean",
    false,
    "Run `unless` and `onlyif` in a dry run too. They must change nothing.",
  ),
  read_only: preset(
    "boolean",
    false,
    "The command changes nothing: it runs in a dry run too, with its guards, and reports no change.",
  ),
};
const EXIT = ["stdout", "stderr", "exit_code", "reason"] as const;

export const SOFTWARE_STATES = {
  "core.pkg.installed": {
    description:
      "Installed packages. A virtual package counts as installed if a package provides it.",
    params: {
      name: optional("names", "One package, or a list. An item may be `NAME=VERSION`.", {
        form: matching(new RegExp(`^${NAME}(?:=${VERSION})?$`), "the name of one package"),
      }),
      version: optional(
        "string",
        "Exact version of a single package, also a lower one; any if empty.",
        {
          form: matching(new RegExp(`^(?:${VERSION})?$`), "an exact version"),
        },
      ),
      path: optional("string", "A package file of the host, to install with its dependencies.", {
        form: pathMatching(
          /^\/[^\0\n]*\.(?:deb|rpm|apk)$/,
          'an absolute path that ends in ".deb", ".rpm" or ".apk"',
        ),
      }),
      hold: optional(
        "boolean",
        "Exclude the packages from upgrades, or release them; untouched by default.",
      ),
      allow_remove,
    },
    exclusive: [["name", "path"], ["version", "path"]],
    oneOf: ["name", "path"],
    result: ["name", "version", "versions"],
  },
  "core.pkg.latest": {
    description: "The newest versions that the repositories offer. Held packages stay as they are.",
    params: { ...PACKAGES, allow_remove },
    result: ["name", "version", "versions"],
  },
  "core.pkg.upgraded": {
    description:
      "Upgrades all installed packages except the held ones. With Debian's apt, it finishes half-installed packages, installs new dependencies and removes nothing. It warns about upgrades that are kept back.",
    params: {},
    result: ["packages", "kept_back"],
  },
  "core.pkg.absent": {
    description: "Removes packages. Keeps their configuration.",
    params: {
      ...PACKAGES,
      allow_remove: preset(
        "boolean",
        false,
        "Except with apk, also remove the packages that depend on them.",
      ),
    },
    result: ["name"],
  },
  "core.repo.present": {
    description: "A source of packages for apt, apt-rpm, dnf, yum or apk.",
    params: {
      ...REPOSITORY,
      uri: required("string", "URL of the repository.", URI),
      gpg_key: optional("string", "The public key as text."),
      gpg_key_path: optional("string", "A file of the host with the key.", {
        form: pathMatching(/^\/[^\s\0[\]#,]+$/, "an absolute path without spaces"),
      }),
      gpg_key_name: optional(
        "string",
        "For apk, the key's file name that the index is signed with. For apt-rpm, the vendor ID.",
        {
          form: matching(/^\w[\w.@+-]{0,199}$/, 'a name such as "builder-5f3a.rsa.pub"'),
        },
      ),
      gpg_check: preset("boolean", true, "Check signatures."),
      suite: optional(
        "string",
        "For apt, which needs it; `./` for a flat repository. For apt-rpm, a path such as `x86_64`.",
        {
          form: WORD,
        },
      ),
      components: optional("strings", "For apt and apt-rpm; `main` or `classic` by default.", {
        form: WORD,
      }),
      arch: optional("strings", "For apt: only these architectures.", { form: FILE_NAME }),
      enabled: preset("boolean", true, "Whether packages are taken from it."),
      mode: ATTRIBUTES.mode,
    },
    exclusive: [["gpg_key", "gpg_key_path"]],
    result: ["backend", "path", "warnings"],
  },
  "core.repo.absent": {
    description: "Removes a package repository. Keeps its key.",
    params: { ...REPOSITORY, uri: optional("string", "For apk, which needs it.", URI) },
    result: ["backend", "path"],
  },
  "core.service.running": {
    description: "A service runs. With systemd, a service in a crash loop fails the task.",
    params: {
      ...RELOADED_UNIT,
      min_uptime: optional(
        "string",
        "With systemd, wait until the service has run for this long. By default `3s`, or `15s` after a crash; `0s` turns the check off.",
        { form: UPTIME },
      ),
      enabled: optional("boolean", "Start at boot; untouched by default."),
    },
    result: ["name", "active", "enabled"],
  },
  "core.service.stopped": {
    description: "A service does not run.",
    params: UNIT,
    result: ["name"],
  },
  "core.service.restarted": {
    description: "Restarts a service. Always changed: use it with `onchanges`.",
    params: {
      ...RELOADED_UNIT,
      min_uptime: optional(
        "string",
        "With systemd, fail unless the service then runs for this long. By default `3s`, or `15s` after a crash, and a one-shot service may exit; `0s` turns the check off.",
        { form: UPTIME },
      ),
    },
    result: ["name"],
  },
  "core.service.reloaded": {
    description:
      "Makes a service read its configuration again, or starts it. Always changed: use it with `onchanges`.",
    params: RELOADED_UNIT,
    result: ["name"],
  },
  "core.service.enabled": {
    description: "A service starts at boot.",
    params: RELOADED_UNIT,
    result: ["name", "enabled"],
  },
  "core.service.disabled": {
    description: "A service does not start at boot.",
    params: UNIT,
    result: ["name", "enabled"],
  },
  "core.service.masked": {
    description: "A unit of systemd is disabled and cannot be started. It is not stopped.",
    params: UNIT,
    result: ["name", "masked"],
  },
  "core.service.unmasked": {
    description: "A unit of systemd is not masked. It is neither enabled nor started.",
    params: UNIT,
    result: ["name", "masked"],
  },
  "core.exec.run": {
    description:
      "Runs a program without a shell. Reports a change unless it is `read_only`, or `creates`, `unless` or `onlyif` skips it. A non-zero exit code fails the task, unless it has `failed_when`, or a later expression reads that code.",
    params: {
      cmd: required("scalar", "Name or path of the program.", COMMAND),
      args: optional("strings", "Its arguments.", { form: TEXT }),
      ...SETTING,
    },
    result: EXIT,
  },
  "core.cmd.shell": {
    description: "As `core.exec.run`, for a command line of `/bin/sh`.",
    params: {
      cmd: required("scalar", "The command line. Pass untrusted values in `env`.", COMMAND),
      ...SETTING,
    },
    result: EXIT,
  },
  "core.noop.run": {
    description: "Does nothing, with any parameters.",
    params: {},
    isOpen: true,
    result: [],
  },
} as const satisfies Record<string, ModuleState>;
