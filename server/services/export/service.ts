// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that hands out a cluster's secrets and configurations to an Admin. @module */

import { refuseBearer } from "../../../access/permissions/bearer_limits.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { Slicer } from "../../../lib/base/slicer.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { formatHostPort } from "../../../lib/lang/host_port.ts";
import { ClusterExportService } from "../../../proto/gen/batuta/export_pb.ts";
import type { MachineStatusSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { findMainAddress } from "../../../resources/machine/machine_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { detachConfig, type ServerServices } from "../../../talos/config/detach.ts";
import { bundleToYaml } from "../../../talos/config/secrets/bundle.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { apiHostOf } from "../../config/api_url.ts";
import type { Config } from "../../config/parse_config.ts";
import { taintCluster } from "../management/break_glass.ts";
import { type DetachSettings, reportDetach } from "./detach_report.ts";
import { configOfMachine, detachedSchematicOf, nameOfMachine, plainPatchesOf } from "./machines.ts";

export interface ExportOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly config: Config;
}

const UPSTREAM_DISCOVERY = "https://discovery.talos.dev/";

/** Returns the cluster, if the caller may have its keys. */
export function admitExport(
  { state, authorizer, config }: ExportOptions,
  call: Caller,
  name: string,
) {
  authorizer.require(authorizer.principalOf(call), "Admin", name);
  refuseBearer(authorizer.principalOf(call), "export a cluster's keys");
  const what = `Cannot export cluster "${name}"`;
  if (!config.auth.clusterExport) {
    throw new CodedError(
      "permissionDenied",
      `${what}: auth.clusterExport is false in the configuration of the server`,
    );
  }
  const cluster = peekResource(state, Cluster, name);
  if (cluster === undefined) throw new CodedError("notFound", `${what}: it does not exist`);
  return cluster;
}

/** The URLs of the discovery service outside the tunnel, under the names that the server knows. */
function discoveryUrlsOf(config: Config): string[] {
  const port = config.discovery.bindAddress?.port;
  if (port === undefined) return [];
  return [config.machineApiAdvertisedUrl.host, apiHostOf(config)].flatMap((host) =>
    ["http", "https"].map((scheme) => `${scheme}://${formatHostPort({ host, port })}`)
  );
}

function settingsOf(
  { state, config }: ExportOptions,
  { metadata, spec }: Resource<typeof Cluster>,
): DetachSettings {
  const sources = sourcesOf(peekResource(state, ClusterConfigVersion, metadata.id));
  // Earlier revisions have the former addresses of the server.
  const builtIn = listResources(state, SiteRevision).flatMap(({ spec }) => spec.builtIn);
  const isOffline = config.registry.offline;
  return {
    isOffline,
    builtIn: [...builtIn, ...discoveryUrlsOf(config)],
    publicDiscovery: isOffline || spec.features?.disablePublicDiscoveryService
      ? undefined
      : sources?.discoveryEndpoint || UPSTREAM_DISCOVERY,
  };
}

/** Emulated machines on the server's host have only a loopback address of their own. */
function loopbackAddressOf({ network }: MachineStatusSpec): string {
  return network?.addresses.find((prefix) => /^127\.(?!0\.0\.)/.test(prefix))?.split("/")[0] ?? "";
}

/** Without the server, a machine is known only by the UUID that its hardware reports. */
export function exportMachine(state: StateCore, id: string, detachFrom?: ServerServices) {
  const config = configOfMachine(state, id);
  const link = peekResource(state, Link, id)?.metadata;
  const status = peekResource(state, MachineStatus, id)?.spec;
  return {
    id: link === undefined ? id : hardwareUuidOf(link),
    hostname: nameOfMachine(state, id),
    address: status === undefined ? "" : findMainAddress(status) ?? loopbackAddressOf(status),
    config: detachFrom === undefined || config === ""
      ? config
      : detachConfig(config, detachFrom).text,
    patches: plainPatchesOf(state, id),
    schematic: detachedSchematicOf(state, id),
  };
}

/** Creates `batuta.ClusterExportService`. */
export function createExportService(options: ExportOptions): Service {
  const { state, authorizer } = options;
  return implementService(ClusterExportService, {
    checkDetach({ cluster: name }, call) {
      const cluster = admitExport(options, call, name);
      return reportDetach(state, cluster, settingsOf(options, cluster), { isDryRun: true });
    },
    async *export({ cluster: name, detach }, call) {
      const cluster = admitExport(options, call, name);
      const settings = detach ? settingsOf(options, cluster) : undefined;
      const { blockers = [] } = settings ? await reportDetach(state, cluster, settings) : {};
      if (blockers.length > 0) {
        const message = `Cannot detach cluster "${name}": ${blockers.join("; ")}`;
        throw new CodedError("failedPrecondition", message);
      }
      const bundle = await taintCluster(state, name, `Cannot export cluster "${name}"`);
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "management_access",
        cluster: name,
        details: { cluster_export: { full_method_name: call.path, detach } },
      });
      const value = {
        secrets: bundleToYaml(bundle),
        contract: peekResource(state, ClusterConfigVersion, name)?.spec.version ?? "",
        kubernetesVersion: cluster.spec.kubernetesVersion,
      };
      yield { part: { case: "cluster", value } };
      const slicer = new Slicer({ sliceMs: 5 });
      for (const { metadata } of listResources(state, ClusterMachine, { [LABEL_CLUSTER]: name })) {
        yield { part: { case: "machine", value: exportMachine(state, metadata.id, settings) } };
        await slicer.pause();
      }
    },
  });
}
