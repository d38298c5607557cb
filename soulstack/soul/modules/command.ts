// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.exec` and `core.cmd`, which run programs and shell commands. They are idempotent
 * only with `creates`, `unless` or `onlyif`.
 *
 * @module
 */

import { STREAM_BYTES } from "../../destiny/modules/output_streams.ts";
import { getIdentity } from "../host/accounts.ts";
import { unpredictable } from "../host/failure.ts";
import { type Host, runUnchecked } from "../host/host.ts";
import type { Module, Params, Plan } from "../host/plan.ts";
import type { Identity } from "../host/programs.ts";

type Setting = Params<"core.cmd.shell">;

function byShell(line: string): string[] {
  return ["/bin/sh", "-c", "--", line];
}

/** Returns the first of `creates`, `unless` and `onlyif` that skips the command, if any. */
async function findGuard(
  { creates, unless, onlyif, dry_run_guards, cwd, env }: Setting,
  user: Identity | undefined,
  host: Host,
): Promise<string | undefined> {
  if (creates !== undefined && host.files.find(creates)) return "creates";
  if (host.isDryRun && !dry_run_guards) {
    throw unpredictable("A dry run does not run commands, including unless and onlyif");
  }
  const earlier = user && host.memory.accounts.has(`user ${user.name}`)
    ? "a new user"
    : host.memory.unforeseenTask;
  if (host.isDryRun && earlier !== undefined) {
    throw unpredictable(
      `The result of unless and onlyif may depend on an earlier change: ${earlier}`,
    );
  }
  if (cwd !== undefined) host.files.get(cwd, "directory");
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
  const { cwd, env, stdin, creates } = setting;
  const user = setting.user === undefined ? undefined : await getIdentity(host, setting.user);
  const reason = await findGuard(setting, user, host);
  // A skipped command also returns these fields, so that conditions on the exit code can be
  // evaluated.
  if (reason) {
    return { steps: [], result: { stdout: "", stderr: "", exit_code: 0, skipped: true, reason } };
  }
  if (host.isDryRun) {
    return {
      steps: [{ summary: `run ${command[0]}`, hasSideEffects: true, act() {} }],
      result: { stdout: "", stderr: "", exit_code: 0, reason: "" },
    };
  }
  const { code, stdout, stderr, cut, tails } = await runUnchecked(host, command, {
    cwd,
    env,
    stdin,
    user,
    outputBytes: STREAM_BYTES,
  });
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
    steps: [{ summary: `run ${command[0]}: exit code ${code}`, act() {} }],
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
