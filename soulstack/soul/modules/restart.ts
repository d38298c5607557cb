// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.host.rebooted` and `core.agent.restarted`.
 *
 * The agent stores the identity of this boot or process under the request's name, and starts the
 * restart. It ends without a reply. The next agent receives the same request, and reports the change
 * if it finds another identity stored.
 *
 * @module
 */

import { join } from "node:path";
import { systemClock } from "../../../lib/base/clock.ts";
import { MAX_TIMER_MS } from "../host/deadline.ts";
import { discard, hashOf, replaceFile, unlessAbsent } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import { describeExit, type Host, runChecked, runUnchecked } from "../host/host.ts";
import type { Module, Plan } from "../host/plan.ts";

const FOLDER = "/var/lib/soul-stack/restarts";
/** Longer than the longest timeout of a task. */
const KEEP_MS = 30 * 86_400_000;
const PROCESS = crypto.randomUUID();
const SYSTEMCTL = ["systemctl", "--no-ask-password", "--no-block"];

async function storeIdentity(file: string, identity: string): Promise<void> {
  Deno.mkdirSync(FOLDER, { recursive: true, mode: 0o755 });
  for (const { name } of Deno.readDirSync(FOLDER)) {
    const path = join(FOLDER, name);
    if (Number(Deno.lstatSync(path).mtime) < Date.now() - KEEP_MS) discard(path);
  }
  await replaceFile(file, [new TextEncoder().encode(identity)], { mode: 0o644 });
}

async function planRestart(
  host: Host,
  summary: string,
  identity: string,
  command: readonly string[],
): Promise<Plan> {
  const file = join(FOLDER, await hashOf(new TextEncoder().encode(host.request)));
  const before = unlessAbsent(() => Deno.readTextFileSync(file));
  if (before !== undefined && before !== identity) {
    return { steps: [{ summary, act() {} }], result: {} };
  }
  const act = async () => {
    await storeIdentity(file, identity);
    const exit = await runUnchecked(host, command);
    // A shutdown that has begun refuses a second one, and ends the program with a signal.
    if (exit.code !== 0 && exit.code < 128 && before === undefined) {
      discard(file);
      throw failure("program_failed", describeExit(command[0], exit));
    }
    await systemClock.sleep(MAX_TIMER_MS, host.signal);
    host.signal.throwIfAborted();
  };
  return { steps: [{ summary, needsRoot: true, act }], result: {} };
}

/** A container shares the boot ID of its machine, but has its own first process. */
async function readBootIdentity(host: Host): Promise<string> {
  const text = await runChecked(host, ["cat", "/proc/sys/kernel/random/boot_id", "/proc/1/stat"]);
  const startTime = text.slice(text.lastIndexOf(")") + 2).split(" ")[19];
  return `${text.split("\n")[0]} ${startTime}`;
}

async function getOwnUnit(host: Host): Promise<string> {
  const groups = await runChecked(host, ["cat", `/proc/${Deno.pid}/cgroup`]);
  const unit = host.os.initSystem === "systemd" && /\/([^/\n]+\.service)$/m.exec(groups)?.[1];
  const shown = unit && await runChecked(host, ["systemctl", "show", "-p", "MainPID", "--", unit]);
  if (unit && [Deno.pid, Deno.ppid].includes(Number(String(shown).split("=")[1]))) return unit;
  throw failure(
    "no_backend",
    "Cannot restart the agent: it is not the main process of a systemd unit, so nothing would start it again",
  );
}

export const restartModule: Module<"host" | "agent"> = {
  async "core.host.rebooted"(_, host) {
    const command = host.os.initSystem === "systemd" ? [...SYSTEMCTL, "reboot"] : ["reboot"];
    return await planRestart(host, "reboot the host", await readBootIdentity(host), command);
  },

  async "core.agent.restarted"(_, host) {
    if (!host.isDaemon) {
      host.warnings.add("This host has no permanent agent: each run starts its own");
      return { steps: [], result: {} };
    }
    const command = [...SYSTEMCTL, "restart", "--", await getOwnUnit(host)];
    return await planRestart(host, "restart the agent", PROCESS, command);
  },
};
