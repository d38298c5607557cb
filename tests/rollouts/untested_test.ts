// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// A cluster whose admission policy refuses every probe pod.

import { match, ok, strictEqual } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { listResources, TALOS_VERSION, within } from "../support/server_process.ts";
import { startSite } from "../support/site.ts";
import { bringUp, PACE } from "../support/talos_site.ts";
import { CLUSTER, DEADLINE_MS, has } from "./empty_cluster.ts";

Deno.test("an untested patch or upgrade stops after one machine until it is accepted", async () => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup, 2, {
    versions: { [TALOS_VERSION]: ["1.34.1"], "1.12.12": ["1.34.1", "1.34.2"] },
    machine: { pace: PACE },
  });
  const { state, machines } = site;
  const { pods } = await bringUp(site, 1);
  pods.bare.refusal = "denied by a policy";
  const labels = { [LABEL_CLUSTER]: CLUSTER };

  const acceptAfterOne = async (
    change: string,
    isChanged: (machine: EmulatedMachine) => boolean,
  ) => {
    let reason = "";
    await within(DEADLINE_MS, `${change} waits for its acceptance`, async () => {
      const waits = await listResources(state, ControllerWait);
      reason = waits.find(({ spec }) => spec.code === "ChangeUntested")?.spec.reason ?? "";
      return reason.includes(change) && machines.some(isChanged);
    });
    match(reason, /denied by a policy/);
    strictEqual(machines.filter(isChanged).length, 1);
    const [, id] = /rollout approve ([\w-]+)/.exec(reason) ?? [];
    ok(id !== undefined, reason);
    await putResource(state, RiskAcknowledgement, { id, spec: {}, labels });
    await within(
      DEADLINE_MS,
      `${change} ends, and its acknowledgement too`,
      async () =>
        machines.every(isChanged) && (await listResources(state, RiskAcknowledgement)).length === 0,
    );
  };

  const data = 'machine: {sysctls: {net.core.somaxconn: "5000"}}';
  await putResource(state, ConfigPatch, { id: "500-queue", spec: { data }, labels });
  await acceptAfterOne("somaxconn", has("somaxconn"));

  const upgrade = (kubernetesVersion: string) =>
    putResource(state, Cluster, {
      id: CLUSTER,
      spec: { talosVersion: "1.12.12", kubernetesVersion },
    });
  await upgrade("1.34.1");
  await acceptAfterOne("Talos 1.12.12", (machine) => machine.view().version === "v1.12.12");
  await upgrade("1.34.2");
  await acceptAfterOne("Kubernetes 1.34.2", has("v1.34.2"));
});
