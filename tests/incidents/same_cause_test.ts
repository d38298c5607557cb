// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Stages each fault in two equal clusters: `check` reads one, and a server has adopted the other. @module */

import { deepStrictEqual, match, ok } from "node:assert/strict";
import { reportOnCluster } from "../../cli/check/run.ts";
import { readAccess } from "../../cli/ctl/adoption/access.ts";
import { applyWithoutReboot, findNodes } from "../../cli/ctl/adoption/nodes.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { adopt, type Site, startUnmanagedCluster } from "../adoption/unmanaged_cluster.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { type ServerProcess, startServerProcess } from "../support/server_process.ts";
import { untilExplained } from "./diagnosis.ts";

interface Row {
  readonly cause: string;
  /** The code of `check` for the same cause, if it has another one. */
  readonly inCheck?: string;
  /** The index of the machine that both must name. */
  readonly machine?: number;
  /** One by default. One worker follows them. */
  readonly controlPlanes?: number;
  stage(site: Site): unknown;
}

/** Without a server there is no tunnel, so a node is unreachable whichever of its parts is silent. */
const SILENT = "NodeUnreachable";

const FAULTS: Readonly<Record<string, Row>> = {
  "kubelet-crashed": {
    cause: "MachineUnhealthy",
    machine: 1,
    stage: ({ machines }) => machines[1]?.failService("kubelet"),
  },
  "disk-pressure": {
    cause: "NodePressure",
    machine: 1,
    stage: ({ machines }) => machines[1]?.fillVar(90),
  },
  "worker-off": {
    cause: "MachineDisconnected",
    inCheck: SILENT,
    machine: 1,
    stage: ({ machines }) => machines[1]?.powerOff(),
  },
  "talos-api-hangs": {
    cause: "MachineUnhealthy",
    inCheck: SILENT,
    machine: 1,
    stage: ({ machines }) => machines[1]?.hangApi("apid"),
  },
  // Only a server knows the former configuration, so it names the edit behind the failure.
  "api-server-down": {
    cause: "ConfigDrift",
    inCheck: "MachineUnhealthy",
    machine: 0,
    stage: (site) =>
      editFirst(site, "cluster: {apiServer: {extraArgs: {log-flush-frequency: no-such-value}}}"),
  },
  "etcd-full": {
    cause: "EtcdNoSpace",
    stage: ({ world }) => world.clusters().forEach(({ databases }) => databases.write(3 * 2 ** 30)),
  },
  "etcd-corrupt": {
    cause: "EtcdCorrupt",
    controlPlanes: 3,
    stage: ({ world }) =>
      world.clusters().forEach(({ databases, etcd }) =>
        databases.raise({ memberId: etcd.members().at(-1)?.id ?? 0n, type: "CORRUPT" })
      ),
  },
  "etcd-crashed": {
    cause: "MachineUnhealthy",
    controlPlanes: 3,
    machine: 2,
    stage: ({ machines }) => machines[2]?.failService("etcd"),
  },
  "control-plane-off": {
    cause: "MachineDisconnected",
    inCheck: SILENT,
    controlPlanes: 3,
    machine: 2,
    stage: ({ machines }) => machines[2]?.powerOff(),
  },
  "quorum-lost": {
    cause: "EtcdQuorumLost",
    controlPlanes: 3,
    stage: ({ machines }) => Promise.all(machines.slice(1, 3).map((each) => each.powerOff())),
  },
};

async function editFirst({ talosconfigFile, addresses }: Site, patch: string): Promise<void> {
  const access = await readAccess({ talosconfig: talosconfigFile }, Date.now());
  using found = await findNodes({ ...access, nodes: addresses.slice(0, 1) });
  for (const node of found.nodes) {
    await applyWithoutReboot(node, applyPatches(node.config, [patch]));
  }
}

/** Waits until the first serious finding has this code, and returns the finding as text. */
async function untilChecked({ talosconfigFile: talosconfig }: Site, code: string): Promise<string> {
  const deadline = AbortSignal.timeout(DEADLINE_MS);
  for (;; await systemClock.sleep(2_000)) {
    const { findings } = await reportOnCluster({ talosconfig }, Date.now());
    const first = findings.find(({ status }) => status === "serious");
    if (first?.code === code) return JSON.stringify(first);
    ok(!deadline.aborted, `check leads with ${JSON.stringify(first)}`);
  }
}

async function compare(server: ServerProcess, name: string, row: Row): Promise<void> {
  const { cause, inCheck = cause, controlPlanes = 1, machine = NaN, stage } = row;
  await using unmanaged = await startUnmanagedCluster(server, { name, controlPlanes });
  await using adopted = await startUnmanagedCluster(server, { name, controlPlanes });
  const [before = "", after = ""] = [unmanaged, adopted].map(({ machines }) =>
    machines[machine]?.view().hostname
  );
  await adopt(adopted, {});
  await Promise.all([stage(unmanaged), stage(adopted)]);
  match(await untilChecked(unmanaged, inCheck), new RegExp(before));
  const { causes, text } = await untilExplained(server, name, ([first]) => first?.code === cause);
  ok(after === "" || causes[0]?.machineNames.includes(after), text);
  const isSilent = inCheck === SILENT || cause === "EtcdQuorumLost";
  ok(!isSilent || causes[0]?.remedies[0]?.loss === "none", text);
}

Deno.test("check before an adoption and explain after it lead with the same cause", async () => {
  await using server = await startServerProcess();
  // The rows run at once, because most of them wait for a timeout of the server.
  const failures = await Promise.all(
    Object.entries(FAULTS).map(([name, row]) =>
      compare(server, name, row).then(
        () => [],
        (error) => `${name}: ${error}`,
      )
    ),
  );
  deepStrictEqual(failures.flat(), []);
});
