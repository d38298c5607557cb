// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Completes the import of a running cluster: reads its endpoint and version contract from a control
 * plane, deletes the imported secrets once they are copied, and reports whether it can be unlocked.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  group,
  lookup,
  many,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
  ImportedClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterImportStatus, ClusterMove } from "../../../resources/cluster/handover.ts";
import { isEndpointUrl } from "../../../resources/cluster/setting_syntax.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_VERSION_CONTRACT,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { SecretRotation } from "../../../resources/rotation/rotation.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { findContract } from "./contract_search.ts";
import { type ImportReport, REPORT_INPUTS, reportImport, withInstallers } from "./import_report.ts";

type Annotations = Readonly<Record<string, string>>;

/** The external dependencies of an import. */
export interface ImportPorts {
  readonly talos: Pick<TalosApi, "readConfiguration">;
  readonly teardown: TeardownPort;
  /** Adds annotations, unless the Cluster has changed since it was read. */
  readonly annotateCluster: (
    cluster: Resource<typeof Cluster>,
    added: Annotations,
  ) => Promise<void>;
}

const SAMPLE_INPUTS = {
  patches: many(ClusterMachineConfigPatch, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  sessions: many(TalosSessionStatus, LABEL_CLUSTER),
  contract: one(ClusterConfigVersion),
};

const INPUTS = {
  secrets: one(ClusterSecret),
  imported: one(ImportedClusterSecret),
  current: one(ClusterImportStatus),
  /** Written before the Cluster. */
  move: quiet(one(ClusterMove)),
  /** Both CAs were rotated, and no rotation is in progress. */
  isRotated: derived({ rotation: one(SecretRotation) }, ({ rotation }) => {
    const { started = {}, rotationStep } = rotation?.spec ?? {};
    return "os" in started && "k8s" in started && !rotationStep;
  }),
  reported: unread(group(REPORT_INPUTS)),
  sampled: unread(group(SAMPLE_INPUTS)),
  versions: lookup(MachineStatus),
  targets: OTHER_TARGETS,
};

/** The action deletes the imported secrets, or adds annotations to the Cluster. */
type ImportPlan = Plan<typeof ClusterImportStatus, "deleteSecrets" | Annotations>;

export function clusterImportStatusController(ports: ImportPorts): Controller {
  return defineController({
    name: "cluster.ClusterImportStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterImportStatus,
    gather: async (cluster, reader, { inputs, signal }) => {
      const installers = {
        ...inputs.current?.spec.installers,
        ...inputs.move?.spec.pinned?.installers,
      };
      if (!isImporting(cluster.metadata)) return { report: undefined, learned: {}, installers };
      const reported = await readInputs(REPORT_INPUTS, cluster, reader);
      const report = reportImport(reported);
      const isSettled = report.blockers.length + report.changes.length === 0;
      return {
        report,
        installers: withInstallers(installers, reported),
        learned: isSettled ? {} : await learnSettings(cluster, reader, ports, signal),
      };
    },
    plan: (_cluster, facts): ImportPlan => {
      const { secrets, imported, current, isRotated, report, learned, installers } = facts;
      const wasImported = report !== undefined || secrets?.spec.imported === true;
      const tainted = wasImported && current?.spec.tainted !== false && !isRotated;
      const status = { kind: "write", spec: { ...report, tainted, installers } } as const;
      const isStale = imported?.metadata.phase === "running" && secrets !== undefined;
      if (isStale) return { ...status, action: "deleteSecrets" };
      if (report === undefined) {
        return wasImported ? status : { kind: "destroy", reason: "it was not imported" };
      }
      if (Object.keys(learned).length > 0) {
        const blockers = ["the settings of the running cluster are being read"];
        return { ...status, spec: { ...status.spec, blockers }, action: learned };
      }
      return { ...status, ...waitingOf(report) };
    },
    act: (cluster, action, { signal }) =>
      action === "deleteSecrets"
        ? ports.teardown.tearDown(ImportedClusterSecret, [cluster.metadata.id], { signal })
        : ports.annotateCluster(cluster, action),
  });
}

function waitingOf({ blockers, changes }: ImportReport) {
  if (blockers.length > 0) {
    return { waiting: ClusterReason.ImportInProgress(listedNames(blockers)) };
  }
  return changes.length > 0
    ? { waiting: ClusterReason.ImportChangesMachines(listedNames(changes)) }
    : {};
}

/** The annotations that `omnictl cluster import` does not set, from the first reachable control plane. */
async function learnSettings(
  cluster: Resource<typeof Cluster>,
  reader: ReaderOf<typeof INPUTS>,
  { talos }: ImportPorts,
  signal: AbortSignal,
): Promise<Annotations> {
  const { patches, sessions, contract } = await readInputs(SAMPLE_INPUTS, cluster, reader);
  const connected = sessions.filter(({ spec }) => spec.connected).map(({ metadata }) =>
    metadata.id
  );
  const sample = patches.find(({ metadata }) => connected.includes(metadata.id));
  const machine = sample && await reader.find(Machine, sample.metadata.id);
  if (sample === undefined || machine === undefined || contract === undefined) return {};
  const { id } = sample.metadata;
  const hasEndpoint = SETTINGS.endpoint.key in cluster.metadata.annotations;
  const hasOmnictlPatches = sample.spec.patchIds.includes(`10-${id}`);
  const check = (await reader.find(ClusterMachineConfigStatus, id))?.spec.importCheck;
  const differs = check !== undefined && (check.error !== "" || check.differences.length > 0);
  if (hasEndpoint && !(hasOmnictlPatches && differs)) return {};
  const running = await talos.readConfiguration(await findTarget(machine, reader), { signal });
  if (running === undefined) return {};
  if (!hasEndpoint) {
    const { endpoint = "" } = configFacts(parseDocuments(running));
    if (isEndpointUrl(endpoint)) return { [SETTINGS.endpoint.key]: endpoint };
    throw new CodedError(
      "failedPrecondition",
      `Cannot keep the endpoint "${endpoint}" of machine ${id}: it is not an HTTPS URL; ` +
        `set the annotation ${SETTINGS.endpoint.key} on the cluster`,
    );
  }
  const present = cluster.metadata.annotations[ANNOTATION_VERSION_CONTRACT] ??
    contract.spec.version;
  const found = findContract({
    running,
    patches: sample.spec.patches,
    kubernetesVersion: cluster.spec.kubernetesVersion,
    talosVersion: (await reader.find(MachineStatus, id))?.spec.talosVersion ?? "",
  }, present);
  return found === present ? {} : { [ANNOTATION_VERSION_CONTRACT]: found };
}
