// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { hashText } from "../../controllers/config/config_hash.ts";
import { isExpected } from "../../controllers/lifecycle/apply/drift.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { findDifferences } from "./differences.ts";

function configOf(controlPlane: string, ca = "old"): string {
  return `version: v1alpha1
machine:
  type: worker
  network:
    extraHostEntries:
      - ip: ${controlPlane}
        aliases:
          - control-plane.batuta.internal
cluster:
  ca:
    crt: ${btoa(ca)}
`;
}

/** Records the differences of the machine `m`, and returns their messages. */
async function compare(state: StateCore, config: string): Promise<string[]> {
  const talosVersion = "1.12.11";
  await putResource(state, Cluster, { id: "one", spec: { talosVersion } });
  const found = findDifferences(state, "one", {
    machine: "m",
    config,
    talosVersion,
    schematic: "",
  });
  for (const { record } of found) await record?.();
  return found.map(({ text }) => text);
}

Deno.test("a worker that got its first addresses back after the backup has no drift", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const [first, inBackup] = [configOf("10.0.0.1"), configOf("10.0.0.2")];
  await putResource(state, ClusterMachineConfigStatus, {
    id: "m",
    spec: {
      clusterMachineConfigSha256: hashText(first),
      redactedCurrentMachineConfig: inBackup,
      addressUpdate: { configSha256: hashText(first), textSha256: hashText(inBackup) },
    },
  });
  deepStrictEqual(await compare(state, inBackup), []);
  strictEqual((await compare(state, first)).length, 1);
  const status = peekResource(state, ClusterMachineConfigStatus, "m")?.spec;
  ok(status && isExpected(status, hashText(first)));
  match(status.redactedCurrentMachineConfig, /10\.0\.0\.1/);
});

Deno.test("a readopted machine with a newer CA warns against a resume", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const data = new TextEncoder().encode(configOf("10.0.0.1"));
  await putResource(state, ClusterMachineConfig, { id: "m", spec: { data } });
  await putResource(state, TalosSessionStatus, { id: "m", spec: { connected: true } });
  match(String(await compare(state, configOf("10.0.0.1", "new"))), /rotated.*do not resume/);
  match(String(await compare(state, configOf("10.0.0.2"))), /runs another configuration/);
});

Deno.test("an adopted machine's newer Talos is reported only if the backup shows an older one", async () => {
  const config = configOf("10.0.0.1");
  for (
    const [talosVersion, isReported] of [["v1.12.11", true], ["v1.13.9", false], [
      "",
      false,
    ]] as const
  ) {
    const state = createState({ store: openMemoryStore() }, []);
    await putResource(state, Cluster, { id: "one", spec: { talosVersion: "1.12.11" } });
    await putResource(state, MachineUpgrade, { id: "m", spec: { adopted: true } });
    const spec = { clusterMachineConfigSha256: hashText(config), talosVersion };
    await putResource(state, ClusterMachineConfigStatus, { id: "m", spec });
    const read = { machine: "m", config, talosVersion: "1.13.9", schematic: "" };
    const found = findDifferences(state, "one", read);
    strictEqual(
      found.some(({ text }) => text.includes("was upgraded to Talos 1.13.9")),
      isReported,
    );
  }
});

Deno.test("a machine that joined with a newer Talos upgrades no cluster whose control plane answers", async () => {
  for (const [connected, expected] of [[true, "1.12.11"], [false, "1.13.9"]] as const) {
    const state = createState({ store: openMemoryStore() }, []);
    const config = configOf("10.0.0.1");
    const labels = { [LABEL_CLUSTER]: "one", [LABEL_CONTROL_PLANE_ROLE]: "" };
    await putResource(state, Cluster, { id: "one", spec: { talosVersion: "1.12.11" } });
    await putResource(state, OfferedTalosVersion, { id: "1.13.9", spec: { version: "1.13.9" } });
    await putResource(state, ClusterMachine, { id: "cp", labels, spec: {} });
    await putResource(state, MachineStatus, { id: "cp", spec: { talosVersion: "v1.12.11" } });
    await putResource(state, TalosSessionStatus, { id: "cp", spec: { connected } });
    await putResource(state, TalosSessionStatus, { id: "m", spec: { connected: true } });
    const data = new TextEncoder().encode(config);
    await putResource(state, ClusterMachineConfig, { id: "m", spec: { data } });
    const read = { machine: "m", config, talosVersion: "1.13.9", schematic: "" };
    const found = findDifferences(state, "one", read);
    for (const { record } of found) await record?.();
    strictEqual(peekResource(state, Cluster, "one")?.spec.talosVersion, expected);
    strictEqual(found.filter(({ text }) => text.includes("Talos 1.13.9")).length, 1);
  }
});
