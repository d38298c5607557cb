// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server to restore, whose machines have joined, left or moved since its backup. @module */

import { ok, strictEqual } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { CLUSTER, isReady, untilInventoried } from "../support/emulated_cluster.ts";
import { batutaCommand } from "../support/program.ts";
import { ctl, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { MachinePendingUpdate } from "../../resources/config/machine_config.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";

const DEADLINE_MS = 300_000;

/** Whether the machine itself is running and ready. */
export function serves(machine: EmulatedMachine): boolean {
  return machine.view().stage === "running" && machine.view().isReady;
}

/** Starts a server without machines. */
export async function startReadoptSite(cleanup: AsyncDisposableStack) {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const { server, state, startMachine } = await startSite(cleanup, 0);
  const machines: EmulatedMachine[] = [];
  const runState = async (verb: string): Promise<void> => {
    const { success, stderr } = await batutaCommand({
      args: ["state", verb, "--config", server.configPath, `${folder}/state`],
      env: { BATUTA_STATE_KEY: server.stateKey },
    }).output();
    ok(success, new TextDecoder().decode(stderr));
  };
  const check = async () => (await findResource(state, RestoreCheck, CLUSTER))?.spec;
  const waits = async () =>
    (await findResources(state, ControllerWait)).filter(({ spec }) => spec.state !== "declined")
      .map(({ metadata, spec }) => `${metadata.id} ${spec.code}: ${spec.reason}`).join("\n");
  const until = (what: string, holds: () => boolean | Promise<boolean>) =>
    within(DEADLINE_MS, what, holds).catch(async (cause) => {
      throw new Error([what, JSON.stringify(await check()), await waits()].join("\n"), { cause });
    });
  return {
    state,
    check,
    waits,
    until,
    /** Changes with every reboot and every reset. */
    disruptions: () => machines.map(({ bootId, calls }) => [bootId, calls.get("Reset")]),
    async plugIn(): Promise<EmulatedMachine> {
      const machine = startMachine();
      machines.push(machine);
      await untilInventoried(state, machine.uuid);
      return machine;
    },
    async run(line: string, expected = 0): Promise<string> {
      const [code, text] = await ctl(server, "cluster", ...line.split(" "));
      strictEqual(code, expected, text);
      return text;
    },
    async resume(): Promise<void> {
      const [code, text] = await ctl(server, "rollout", "resume", CLUSTER);
      strictEqual(code, 0, text);
    },
    backUp: () => runState("backup"),
    async restore(): Promise<void> {
      await server.end("SIGKILL");
      await runState("restore");
      await server.start();
      // Without a reboot, a machine whose key the backup lacks joins again only after 275 seconds.
      for (const machine of machines) await machine.powerOff();
      for (const machine of machines) machine.powerOn();
      await until("the API answers", () => isReady(state).then(() => true, () => false));
    },
    untilSettled: () =>
      until(
        "the check ends, and nothing is pending",
        async () =>
          !await check() && await isReady(state) &&
          (await findResources(state, MachinePendingUpdate)).length === 0,
      ),
  };
}
