// SPDX-License-Identifier: AGPL-3.0-or-later

/** Accepts, rejects, cordons and powers the machines of static (bare-metal) providers. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { createResource, findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import {
  InfraMachineConfigSpec_AcceptanceStatus as Acceptance,
  MachineStatusSpec_PowerState as Power,
} from "../../../proto/gen/omni/specs_pb.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  InfraMachine,
  InfraMachineConfig,
  InfraMachineStatus,
} from "../../../resources/provider/infra_machine.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { usageError } from "../../usage.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames, resolveMachine } from "../machine/name.ts";
import { confirmDisruption } from "../plan/ask.ts";
import { readTimeout } from "../usage.ts";
import type { WaitOptions } from "../wait_options.ts";
import { type DryRunOptions, planDryRun, printDryRun, writeOf } from "../plan/dry_run.ts";
import { waitFor } from "../wait.ts";

const SEE_PROVIDER = `see "batuta ctl provider list" and the provider's log`;

const CHANGES = {
  accept: ["is accepted", () => ({ acceptanceStatus: Acceptance.ACCEPTED })],
  reject: ["is rejected", () => ({ acceptanceStatus: Acceptance.REJECTED })],
  cordon: ["is cordoned", () => ({ cordoned: true })],
  uncordon: ["is uncordoned", () => ({ cordoned: false })],
  "power-cycle": [
    "will be restarted by its provider",
    () => ({ requestedRebootId: crypto.randomUUID() }),
  ],
} as const;

/** The subcommands that change an InfraMachineConfig. */
export type MachineVerb = keyof typeof CHANGES;

const ACTIONS: Readonly<Record<MachineVerb, string>> = {
  accept: "let the provider wipe all disks of these machines, and offer them to clusters",
  reject: "tell the provider not to manage these machines",
  cordon: "stop the provider from wiping, rebooting or powering these machines",
  uncordon: "let the provider wipe, reboot and power these machines again",
  "power-cycle": "cut the power of these machines, without a drain",
};

async function readChangedConfig(state: State, verb: MachineVerb, id: string) {
  const [, change] = CHANGES[verb];
  const stored = await findResource(state, InfraMachineConfig, id);
  return { stored, spec: { ...stored?.spec ?? create(InfraMachineConfig.schema), ...change() } };
}

/** Changes the InfraMachineConfig of each machine. If any name is wrong, nothing changes. */
export async function runOnMachines(
  verb: MachineVerb,
  words: readonly string[],
  options:
    & ConnectOptions
    & ConfirmOptions
    & DryRunOptions
    & { readonly wipe?: boolean }
    & Partial<WaitOptions>,
): Promise<void> {
  const timeoutMs = readTimeout(options.timeout ?? "none");
  if (verb === "accept" && options.wipe !== true) {
    throw usageError(
      "the provider wipes all disks of an accepted machine (bare metal) before it offers the machine to clusters; add --wipe to confirm",
    );
  }
  await withState(options, async (state, channel) => {
    const ids = new Set<string>();
    for (const word of words) {
      const machine = await findResource(state, InfraMachine, await resolveMachine(state, word));
      const doing = `Cannot ${verb} machine "${word}"`;
      if (machine === undefined) {
        throw new CodedError(
          "notFound",
          `${doing}: no static provider manages it; this command is only for machines of a bare-metal infrastructure provider`,
        );
      }
      if (
        verb === "power-cycle" &&
        (machine.spec.cordoned || machine.spec.acceptanceStatus !== Acceptance.ACCEPTED)
      ) {
        throw new CodedError(
          "failedPrecondition",
          `${doing}: it must be accepted and not cordoned at its bare-metal infrastructure provider`,
        );
      }
      const { id } = machine.metadata;
      // For a powered-off machine, the request would stay pending and cut the power after the next
      // boot.
      if (
        verb === "power-cycle" &&
        (await findResource(state, MachineStatus, id))?.spec.powerState === Power.OFF
      ) {
        throw new CodedError(
          "failedPrecondition",
          `${doing}: it is powered off; run "${sh`batuta ctl machine power-on ${id}`}"`,
        );
      }
      ids.add(id);
    }
    const [outcome] = CHANGES[verb];
    const names = await readHostNames(state);
    if (options.dryRun) {
      const changes = await Array.fromAsync(ids, async (id) => {
        const { stored, spec } = await readChangedConfig(state, verb, id);
        return writeOf(InfraMachineConfig, id, { ...stored?.metadata, spec });
      });
      return await planDryRun(channel, changes, ACTIONS[verb], [...ids].map(names.withUuid));
    }
    if (verb === "accept" || verb === "power-cycle") {
      const action = verb === "accept" ? "Wipe all disks of" : "Cut the power of";
      const question = `${action} ${names.inText([...ids].join(", "))}?`;
      await confirmDisruption({ question }, options);
    }
    for (const id of ids) {
      const { stored, spec } = await readChangedConfig(state, verb, id);
      if (stored === undefined) await createResource(state, InfraMachineConfig, id, { spec });
      else await replaceResource(state, InfraMachineConfig, stored, { spec });
      console.log(`machine ${names.withUuid(id)} ${outcome}`);
    }
    if (!options.wait || verb !== "accept" && verb !== "power-cycle") return;
    const untilMs = Date.now() + timeoutMs;
    for (const id of ids) {
      const end = verb === "accept" ? "ready to use" : "restarted";
      await waitFor(state, {
        untilMs,
        timeout: `Machine ${
          names.withUuid(id)
        } is not ${end} after ${options.timeout}: ${SEE_PROVIDER}`,
        isReached: (state) => isCarriedOut(state, verb, id),
      });
      console.log(`machine ${names.withUuid(id)} is ${end}`);
    }
  });
}

async function isCarriedOut(state: State, verb: MachineVerb, id: string): Promise<boolean> {
  const report = (await findResource(state, InfraMachineStatus, id))?.spec;
  if (verb === "accept") return report?.readyToUse === true;
  const config = await findResource(state, InfraMachineConfig, id);
  return report !== undefined && report.lastRebootId === config?.spec.requestedRebootId;
}

/** Powers on a machine, and waits until its provider confirms it. */
export async function runMachinePowerOn(
  word: string,
  options: ConnectOptions & DryRunOptions & { readonly wait: boolean; readonly timeout: string },
): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  await withState(options, async (state, channel) => {
    const machineId = await resolveMachine(state, word);
    const { dryRun = false } = options;
    const { effects } = await createClient(MachineOperationService, channel).powerOn({
      machine: machineId,
      dryRun,
    });
    if (dryRun) return printDryRun(`power on machine ${word}`, effects);
    console.log(`asked the provider to power on machine ${word}`);
    if (!options.wait) return;
    await waitFor(state, {
      untilMs,
      timeout: `Machine "${word}" is not powered on after ${options.timeout}: ${SEE_PROVIDER}`,
      isReached: async (state) =>
        (await findResource(state, MachineStatus, machineId))?.spec.powerState === Power.ON,
    });
    console.log(`machine ${word} is powered on`);
  });
}
