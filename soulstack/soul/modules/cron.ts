// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.cron`, which manages one file in `/etc/cron.d` for each job. @module */

import { getAccountId } from "../host/accounts.ts";
import { failure } from "../host/failure.ts";
import {
  directorySteps,
  fileRemovalSteps,
  fileSteps,
  findFile,
  modeForNewFile,
} from "../host/file_steps.ts";
import type { Module } from "../host/plan.ts";
import { findProgram } from "../host/programs.ts";
import { narrowForSecret } from "../host/secret_modes.ts";

const DIRECTORY = "/etc/cron.d";
/** Debian's cron ignores a file with a longer command. */
const MAX_COMMAND_BYTES = 998;

export const cronModule: Module<"cron"> = {
  async "core.cron.present"({ name, schedule, command, user }, host) {
    const path = `${DIRECTORY}/${name}`;
    await getAccountId(host, "user", user);
    // cron treats an unescaped "%" as the end of the command.
    const escaped = command.replace(/\\.|%/g, (sign) => sign === "%" ? "\\%" : sign);
    if (new TextEncoder().encode(escaped).length > MAX_COMMAND_BYTES) {
      throw failure(
        "too_long",
        `Parameter "command" must have at most ${MAX_COMMAND_BYTES} bytes: put it into a script`,
      );
    }
    const daemon = findProgram("cron") ?? findProgram("crond");
    if (daemon === undefined || Deno.realPathSync(daemon).endsWith("/busybox")) {
      host.warnings.add(`Nothing reads ${DIRECTORY} on this host yet: install cron or cronie`);
    }
    // cron also ignores a file that is writable by anyone except root.
    const now = findFile(host, path);
    const usual = narrowForSecret(host, path, now, {}, "").mode ?? now?.mode;
    const mode = (usual ?? modeForNewFile(host, path)) & 0o644;
    const file = await fileSteps(host, path, `${schedule.trim()} ${user} ${escaped}\n`, {
      mode,
      uid: 0,
    });
    return { steps: [...directorySteps(host, DIRECTORY), ...file], result: { path } };
  },

  async "core.cron.absent"({ name }, host) {
    const path = `${DIRECTORY}/${name}`;
    return { steps: await fileRemovalSteps(host, path), result: { path } };
  },
};
