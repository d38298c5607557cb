// SPDX-License-Identifier: AGPL-3.0-or-later

// For random changes of each input, the emulated machines do exactly what the plan has said.

import { deepStrictEqual, ok } from "node:assert/strict";
import { caseCount, SEED } from "../../lib/base/testing_seed.ts";
import { progressFrames } from "../../cli/ctl/answers.ts";
import { applyChanges, planChanges } from "../../cli/ctl/plan/change_set.ts";
import { redactedText } from "../../controllers/config/config_text.ts";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { PROBE_KINDS } from "../../lib/lang/probe_kinds.ts";
import type { ChangePlan } from "../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../proto/gen/batuta/preview_pb.ts";
import { SecretService } from "../../proto/gen/batuta/secret_pb.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createClient } from "../../lib/rpc/client.ts";
import { diffTexts } from "../../talos/config/diff.ts";
import { Chance } from "../simulation/chance.ts";
import { CLUSTER, DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { bringUp, type Site, startUpgradeSite } from "../support/talos_site.ts";
import { type Drawn, INPUTS, SECRET_PATCH } from "./plan_inputs.ts";

/** What happens to one machine. */
interface Outcome {
  readonly isChanged: boolean;
  readonly isRebooted: boolean;
  readonly isWiped: boolean;
  /** The changed lines of a configuration that is replaced in one step. */
  readonly lines: readonly string[];
}

function changedLines(diff: string): string[] {
  return diff.match(/^[+-].*/gm) ?? [];
}

function plannedFor({ preview }: ChangePlan, id: string): Outcome {
  const weights = preview?.actions.filter(({ machines }) => machines.includes(id))
    .map(({ weight }) => weight) ?? [];
  const weight = Math.max(Weight.NOTHING, ...weights);
  return {
    isChanged: weight >= Weight.RESTART,
    isRebooted: weight >= Weight.REBOOTS,
    isWiped: weight === Weight.DATA_LOSS,
    lines: changedLines(preview?.effects.find(({ machines }) => machines.includes(id))?.diff ?? ""),
  };
}

/** Returns a function that tells what has happened to the machine since. */
function watch(machine: EmulatedMachine): (hasSteps: boolean) => Outcome {
  const { config, bootId } = machine;
  const wasMember = machine.view().stage !== "maintenance";
  return (hasSteps) => {
    const isMember = machine.view().stage !== "maintenance";
    const isRebooted = machine.bootId !== bootId;
    const [before = "", after = ""] = [config, machine.config]
      .map((text) => redactedText(new TextEncoder().encode(text)));
    return {
      isChanged: isRebooted || machine.config !== config,
      isRebooted,
      isWiped: wasMember && !isMember,
      lines: wasMember && isMember && !hasSteps ? changedLines(diffTexts(before, after)) : [],
    };
  };
}

async function untilSettled({ state, server: { channel }, machines }: Site): Promise<void> {
  const endMs = Date.now() + DEADLINE_MS;
  for await (const { view: { blockers } } of progressFrames({ state, channel }, CLUSTER)) {
    if (blockers.length === 0) break;
    const cause = blockers.map(({ message }) => message).join("; ");
    ok(Date.now() < endMs && !blockers.some(({ isFailure }) => isFailure), cause);
  }
  await within(
    DEADLINE_MS,
    "all machines are up",
    () => machines.every((machine) => ["running", "maintenance"].includes(machine.view().stage)),
  );
}

async function planAndApply({ server: { channel } }: Site, drawn: Drawn): Promise<ChangePlan> {
  if (typeof drawn !== "string") {
    const plan = await planChanges(channel, drawn);
    await applyChanges(channel, drawn, { fingerprint: plan.fingerprint });
    return plan;
  }
  const secrets = createClient(SecretService, channel);
  const request = { cluster: CLUSTER, name: "token", value: drawn };
  const plan = await secrets.plan(request);
  await secrets.set(request);
  return plan;
}

async function startCluster(cleanup: AsyncDisposableStack): Promise<Site> {
  const empty = await startUpgradeSite(cleanup, 0);
  // With an endpoint of its own, a worker finds the control plane by its address.
  const machines = [1, 2, 3, 4].map((at) =>
    empty.startMachine({ hardware: hardwareOf("plan", at) })
  );
  const site = { ...empty, machines };
  const { state } = site;
  await bringUp({ ...site, machines: machines.slice(0, -1) }, 1);
  await untilInventoried(state, machines.at(-1)?.uuid ?? "");
  const maintenance = await findResource(state, ClusterMaintenance, CLUSTER);
  ok(maintenance);
  // Probes and try mode only take time here.
  const spec = { ...maintenance.spec, networkTrial: "0s", skippedProbes: [...PROBE_KINDS] };
  await replaceResource(state, ClusterMaintenance, maintenance, { spec });
  await planAndApply(site, "first");
  await planAndApply(site, [SECRET_PATCH]);
  await untilSettled(site);
  return site;
}

Deno.test(`the machines that a plan changes, reboots or wipes are exactly those that are (seed ${SEED})`, async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startCluster(cleanup);
  const chance = new Chance(SEED);
  const order = Object.entries(INPUTS).map((input) => ({ input, rank: chance.next() }))
    .sort((a, b) => a.rank - b.rank)
    // Upgrades take long, so only a full run has all inputs.
    .filter(({ input: [name] }) => caseCount(0, 1) === 1 || !name.endsWith(" version"))
    .slice(0, caseCount(3, Infinity));
  for (const [serial, { input: [name, draw] }] of order.entries()) {
    const isPassed = await t.step(name, async () => {
      const watches = site.machines.map(watch);
      const plan = await planAndApply(site, await draw({ site, chance, serial }));
      await untilSettled(site);
      deepStrictEqual(
        watches.map((outcomeOf) => outcomeOf(name === "the Kubernetes version")),
        site.machines.map(({ uuid }) => plannedFor(plan, uuid)),
      );
    });
    if (!isPassed) return;
  }
});
