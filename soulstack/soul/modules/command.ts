// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.exec` and `core.cmd`, which run programs and shell commands. They are idempotent
 * only with `creates`, `unless` or `onlyif`.
 *
 * @module
 */

import { STREAM_BYTES } from "../../destiny/modules/output_streams.ts";
import { existsSync } from "node:fs";
import { getIdentity } from "../host/accounts.ts";
import { unpredictable } from "../host/failure.ts";
import { checkFailureIsReal, type Host, runUnchecked } from "../host/host.ts";
import type { Module, Params, Plan } from "../host/plan.ts";
import { findProgram, type Identity } from "../host/programs.ts";
import { endEpoch } from "../host/public_lines.ts";

type Setting = Params<"core.cmd.shell">;

function byShell(line: string): string[] {
  return ["/bin/sh", "-c", "--", line];
}

/** Returns the first of `creates`, `unless` and `onlyif` that skips the command, if any. */
async function findGuard(
  { creates, unless, onlyif, dry_run_guards, read_only, cwd, env }: Setting,
  user: Identity | undefined,
  host: Host,
): Promise<string | undefined> {
  if (creates !== undefined && host.files.find(creates)) return "creates";
  if (host.isDryRun && !dry_run_guards && !read_only) {
    throw unpredictable(
      'A dry run does not run commands, including unless and onlyif: set "read_only: true" on one that changes nothing',
    );
  }
  const isUnguardedRead = read_only && (unless ?? onlyif) === undefined;
  const earlier = user && host.memory.accounts.has(`user ${user.name}`)
    ? "a new user"
    : isUnguardedRead
    ? undefined
    : host.memory.unforeseenTask;
  if (host.isDryRun && earlier !== undefined) {
    throw unpredictable(
      `The result of ${
        read_only ? "the command" : "unless and onlyif"
      } may depend on an earlier change: ${earlier}`,
    );
  }
  if (cwd !== undefined) host.files.get(cwd, "directory");
  if (cwd !== undefined && !existsSync(cwd)) checkFailureIsReal(host, `"${cwd}" is missing`);
  const succeeds = async (line: string) =>
    (await runUnchecked(host, byShell(line), { cwd, env, user, outputBytes: 0 })).code === 0;
  if (unless !== undefined && await succeeds(unless)) return "unless";
  return onlyif !== undefined && !await succeeds(onlyif) ? "onlyif" : undefined;
}

async function planCommand(
  command: readonly string[],
  setting: Setting,
  host: Host,
): Promise<Plan> {
  const { cwd, env, stdin, creates, read_only } = setting;
  const user = setting.user === undefined ? undefined : await getIdentity(host, setting.user);
  const reason = await findGuard(setting, user, host);
  // A skipped command also returns these fields, so that conditions on the exit code can be
  // evaluated.
  if (reason) {
    return { steps: [], result: { stdout: "", stderr: "", exit_code: 0, skipped: true, reason } };
  }
  if (host.isDryRun && !read_only) {
    return {
      steps: [{ summary: `run ${command[0]}`, hasSideEffects: true, act() {} }],
      result: { stdout: "", stderr: "", exit_code: 0, reason: "" },
    };
  }
  if (!findProgram(command[0] ?? "", { cwd, env })) {
    checkFailureIsReal(host, `The program "${command[0]}" is missing`);
  }
  if (!read_only) await endEpoch(host);
  const { code, stdout, stderr, cut, tails } = await runUnchecked(host, command, {
    cwd,
    env,
    stdin,
    user,
    outputBytes: STREAM_BYTES,
  });
  if (code !== 0) checkFailureIsReal(host, `The command exits with code ${code}`);
  if (cut.length > 0) {
    host.warnings.add(
      `Only the first ${STREAM_BYTES >> 10} KiB of each output are kept in stdout and stderr`,
    );
  }
  if (creates !== undefined && !host.files.find(creates)) {
    host.warnings.add(`The command did not create "${creates}", so it will run again`);
  }
  return {
    // The command already ran during planning, to get its result, so the step does nothing.
    steps: read_only ? [] : [{ summary: `run ${command[0]}: exit code ${code}`, act() {} }],
    result: {
      stdout,
      stderr,
      exit_code: code,
      reason: "",
      ...Object.fromEntries(cut.map((stream) => [`${stream}_tail`, tails[stream]])),
    },
  };
}

export const commandModule: Module<"exec" | "cmd"> = {
  "core.exec.run": (params, host) => planCommand([params.cmd, ...params.args ?? []], params, host),
  "core.cmd.shell": (params, host) => planCommand(byShell(params.cmd), params, host),
};
