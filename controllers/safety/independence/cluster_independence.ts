// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes whether a cluster boots without the server, from what its machines run. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, many, one, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { ClusterIndependence } from "../../../resources/risk/independence.ts";
import { MachineVolumeStatus } from "../../../resources/risk/machine_volume_status.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import { runningFactsOf } from "./boot_facts.ts";
import { findDependencies, findStaleAddresses, isUnverified } from "./dependencies.ts";
import { API_SERVER_SOURCES, type ApiServer, readApiServer } from "./api_servers.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { RUNNING_CONFIG_STATUSES } from "../../shared/rollout_inputs.ts";
import {
  adviceOf,
  declaredRemedies,
  fillIn,
} from "../../../resources/reasons/declared_remedies.ts";

const CONTROL_PLANE = { [LABEL_CONTROL_PLANE_ROLE]: "" };

const INPUTS = {
  members: many(ClusterMachine, LABEL_CLUSTER),
  statuses: unread(RUNNING_CONFIG_STATUSES),
  endpoint: one(ClusterEndpoint),
  volumes: unread(many(MachineVolumeStatus, LABEL_CLUSTER)),
  summaries: many(ClusterMachineStatus, LABEL_CLUSTER, CONTROL_PLANE),
  reported: unread(many(MachineStatus, LABEL_CLUSTER, CONTROL_PLANE)),
  identities: unread(many(ClusterMachineIdentity, LABEL_CLUSTER, CONTROL_PLANE)),
  others: API_SERVER_SOURCES,
  sites: every(SiteRevision),
};

/** The facts that all machines of a cluster share. */
interface Shared {
  readonly apiServers: readonly ApiServer[];
  readonly controlPlanes: readonly string[];
  readonly serverUrls: readonly string[];
}

/** A machine that has a configuration. Only one with reasons needs its name. */
interface Checked {
  readonly name: string;
  readonly reasons: readonly Reason[];
  readonly stale: readonly string[];
}

/** Machines that differ in their details could otherwise make the list as long as the cluster. */
const MAX_DEPENDENCIES = 20;

export function clusterIndependenceController(): Controller {
  return defineController({
    name: "risk.ClusterIndependenceController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterIndependence,
    keepsPrimary: false,
    debounceMs: 1_000,
    gather: async (_cluster, reader, { inputs: { members, summaries, endpoint, sites } }) => {
      const addresses = Object.values(endpoint?.spec.ownAddresses?.byMachine ?? {});
      const staying = summaries.filter(staysInCluster).map(({ metadata }) => metadata.id);
      const shared = {
        apiServers: await Promise.all(staying.map((id) => readApiServer(id, reader))),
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

async function check(
  id: string,
  { serverUrls, ...shared }: Shared,
  reader: ReaderOf<typeof INPUTS>,
): Promise<Checked | undefined> {
  const status = await reader.find(ClusterMachineConfigStatus, id);
  const running = runningFactsOf(status);
  if (running === undefined && !status?.spec.clusterMachineConfigSha256) return undefined;
  const volumes = (await reader.find(MachineVolumeStatus, id))?.spec.volumes;
  const reasons = running === undefined || status?.spec.drift?.isPartial
    ? [IndependenceReason.RunningConfigUnknown()]
    : findDependencies({ ...shared, running, volumes }, serverUrls);
  const machine = reasons.length > 0 ? await reader.find(MachineStatus, id) : undefined;
  const stale = running ? findStaleAddresses({ ...shared, running }) : [];
  return { name: machine?.spec.network?.hostname || id, reasons, stale };
}

/** Lists each reason once, with its machines and its fix. */
function planClusterIndependence(
  { metadata }: Resource<typeof Cluster>,
  { checked }: { readonly checked: readonly Checked[] },
): Plan<typeof ClusterIndependence> {
  const found = checked.flatMap(({ name, reasons }) => reasons.map((reason) => ({ name, reason })));
  const all = [...Map.groupBy(found, ({ reason }) => reason.message)]
    .map(([message, same]) => {
      const [code, names] = [same[0]?.reason.code ?? "", same.map(({ name }) => name).sort()];
      return {
        code,
        message: `${listedNames(names)}: ${message}`,
        nextStep: adviceOf(code),
        commands: declaredRemedies(code)
          .flatMap((each) =>
            fillIn(each, { cluster: metadata.id, machine: names[0] }).command || []
          ),
      };
    });
  all.sort((a, b) => a.code.localeCompare(b.code));
  const dependencies = all.filter((each) => !isUnverified(each)).slice(0, MAX_DEPENDENCIES);
  const unverified = all.filter(isUnverified).slice(0, MAX_DEPENDENCIES);
  const staleAddresses = [...new Set(checked.flatMap(({ stale }) => stale))].sort();
  return {
    kind: "write",
    spec: { machines: checked.length, dependencies, unverified, staleAddresses },
  };
}
