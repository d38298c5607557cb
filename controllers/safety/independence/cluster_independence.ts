// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes whether a cluster boots without the server, from what its machines run. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, lookup, many, one, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { ClusterIndependence } from "../../../resources/risk/independence.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { type BootFacts, bootFactsOf } from "./boot_facts.ts";
import { findDependencies, findStaleAddresses } from "./dependencies.ts";

const INPUTS = {
  members: many(ClusterMachine, LABEL_CLUSTER),
  statuses: unread(many(ClusterMachineConfigStatus, LABEL_CLUSTER)),
  endpoint: one(ClusterEndpoint),
  volumes: unread(many(MachineVolumeStatus, LABEL_CLUSTER)),
  names: lookup(MachineStatus),
  sites: every(SiteRevision),
};

/** A machine whose running configuration is known. Only one with reasons needs its name. */
interface Checked {
  readonly name: string;
  readonly reasons: readonly Reason[];
  readonly stale: readonly string[];
}

/** Machines that differ in their details could otherwise make the list as long as the cluster. */
const MAX_DEPENDENCIES = 20;

/** An unchanged resource is not even hashed again. */
const BY_SPEC = new WeakMap<object, BootFacts | undefined>();

export function clusterIndependenceController(): Controller {
  return defineController({
    name: "risk.ClusterIndependenceController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterIndependence,
    keepsPrimary: false,
    debounceMs: 1_000,
    gather: async (_cluster, reader, { inputs: { members, endpoint, sites } }) => {
      const addresses = Object.values(endpoint?.spec.ownAddresses?.byMachine ?? {});
      const shared = {
        controlPlanes: [...new Set(addresses)].sort(),
        serverUrls: sites.flatMap(({ spec }) => spec.builtIn),
      };
      const checked: Checked[] = [];
      for (const { metadata: { id, phase } } of members) {
        const machine = phase === "running" ? await check(id, shared, reader) : undefined;
        if (machine !== undefined) checked.push(machine);
        await longLoops.pause();
      }
      return { checked };
    },
    plan: planClusterIndependence,
  });
}

function factsOf({ spec }: Resource<typeof ClusterMachineConfigStatus>): BootFacts | undefined {
  if (!BY_SPEC.has(spec)) BY_SPEC.set(spec, bootFactsOf(spec.redactedCurrentMachineConfig));
  return BY_SPEC.get(spec);
}

async function check(
  id: string,
  { controlPlanes, serverUrls }: Readonly<Record<"controlPlanes" | "serverUrls", string[]>>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<Checked | undefined> {
  const status = await reader.find(ClusterMachineConfigStatus, id);
  const running = status && factsOf(status);
  if (running === undefined) return undefined;
  const volumes = (await reader.find(MachineVolumeStatus, id))?.spec.volumes;
  const reasons = findDependencies({ running, controlPlanes, volumes }, serverUrls);
  const machine = reasons.length > 0 ? await reader.find(MachineStatus, id) : undefined;
  const stale = findStaleAddresses({ running, controlPlanes });
  return { name: machine?.spec.network?.hostname || id, reasons, stale };
}

function commandsOf(code: string, cluster: string, machine: string): string[] {
  switch (code) {
    case IndependenceReason.WorkersDependOnServer.code:
    case IndependenceReason.BootWaitsForTime.code:
      return [sh`batuta ctl cluster set ${cluster} --boot-without-server on`];
    case IndependenceReason.KubePrismOff.code:
      return [sh`batuta ctl cluster set ${cluster} --control-plane-endpoint URL`];
    case IndependenceReason.ControlPlaneListOutdated.code:
      return [sh`batuta ctl explain ${machine}`];
    case IndependenceReason.DiskKeyNotStored.code:
      return [sh`batuta ctl cluster reboot ${cluster}`];
    default:
      return [];
  }
}

/** Lists each reason once, with its machines and its fix. */
function planClusterIndependence(
  { metadata }: Resource<typeof Cluster>,
  { checked }: { readonly checked: readonly Checked[] },
): Plan<typeof ClusterIndependence> {
  const found = checked.flatMap(({ name, reasons }) => reasons.map((reason) => ({ name, reason })));
  const dependencies = [...Map.groupBy(found, ({ reason }) => reason.message)]
    .slice(0, MAX_DEPENDENCIES).map(([message, same]) => {
      const [code, names] = [same[0]?.reason.code ?? "", same.map(({ name }) => name).sort()];
      return {
        code,
        message: `${listedNames(names)}: ${message}`,
        nextStep: findReason(code)?.nextStep ?? "",
        commands: commandsOf(code, metadata.id, names[0] ?? ""),
      };
    });
  dependencies.sort((a, b) => a.code.localeCompare(b.code));
  const staleAddresses = [...new Set(checked.flatMap(({ stale }) => stale))].sort();
  return { kind: "write", spec: { machines: checked.length, dependencies, staleAddresses } };
}
