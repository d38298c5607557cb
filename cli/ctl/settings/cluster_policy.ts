// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options of `cluster set` that change the Cluster itself, or its ClusterMaintenance. @module */

import { create, equals } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, newMetadata } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { formatSources, isSameSources } from "../../../resources/cluster/image_sources.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { withEndpoint } from "../../../resources/cluster/own_endpoint.ts";
import { isDefault } from "../../../resources/cluster/setting_fields.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { usageError } from "../../usage.ts";
import { readChannel, withChannel } from "../cluster/channel.ts";
import { describeContract, readContract } from "../cluster/contract.ts";
import { readEndpoint } from "../cluster/endpoint.ts";
import { readSources } from "../cluster/images.ts";
import { applyChange } from "../plan/change_set.ts";
import { withSettingOptions } from "../setting_options.ts";
import {
  ClusterConfigVersionContract,
  contractIn,
  requestedContract,
} from "../../../resources/cluster/contract.ts";

/** The options that are stored in these two resources. */
export interface PolicyOptions {
  readonly controlPlaneEndpoint?: string;
  readonly channel?: string;
  readonly channelDelay?: string;
  readonly contract?: string;
  readonly updateImages?: boolean;
  readonly deletionProtection?: string;
  readonly trial?: string;
  readonly controlPlaneWatch?: string;
  readonly skipProbes?: string;
  readonly repairAfter?: string;
  readonly replaceAfter?: string;
  readonly rebootOnly?: boolean;
  readonly outsideWindows?: boolean;
}

/** The URL of the server's load balancer for a cluster. */
export async function readBalancer(state: State, id: string): Promise<string> {
  const url = (await findResource(state, LoadBalancerConfig, id))?.spec.siderolinkEndpoint;
  if (url !== undefined) return url;
  throw new CodedError("unavailable", `Cluster "${id}" is being created or deleted`);
}

function readSwitch(option: string, text: string): boolean {
  if (/^\s*(?:on|true|yes)\s*$/i.test(text)) return true;
  if (/^\s*(?:off|false|no)\s*$/i.test(text)) return false;
  throw usageError(`${option} must be "on" or "off": got "${text}"`);
}

/** The changes of the Cluster's annotations, and of the resource that requests its contract. */
export async function clusterChanges(
  state: State,
  { metadata, spec }: Resource<typeof Cluster>,
  options: PolicyOptions,
): Promise<Change[]> {
  const { controlPlaneEndpoint: url, contract, deletionProtection } = options;
  let annotations = withSettingOptions(metadata.annotations, options);
  if (url !== undefined) {
    const balancer = await readBalancer(state, metadata.id);
    const target = /^\s*server\s*$/i.test(url) ? balancer : readEndpoint(url);
    annotations = { ...withEndpoint(annotations, balancer, target) };
  }
  const [channel, delay] = readChannel(options.channel, options.channelDelay);
  if (channel !== undefined) annotations = withChannel(annotations, channel, delay);
  const requests: Change[] = [];
  if (isDefault(contract)) delete annotations[SETTINGS.contract.key];
  else if (contract !== undefined) {
    const version = readContract(contract);
    const request = await findResource(state, ClusterConfigVersionContract, metadata.id);
    const present = requestedContract(metadata, request) ??
      (await describeContract(state, metadata.id)).data.contract;
    if (version !== present && request && contractIn(request)) {
      delete annotations[SETTINGS.contract.key];
      const spec = { version };
      requests.push(applyChange(draftOf(ClusterConfigVersionContract, request.metadata, { spec })));
    } else if (version !== present) annotations[SETTINGS.contract.key] = version;
  }
  if (isDefault(deletionProtection)) delete annotations[SETTINGS.deletionProtection.key];
  else if (deletionProtection !== undefined) {
    const isOn = readSwitch("--deletion-protection", deletionProtection);
    annotations[SETTINGS.deletionProtection.key] = String(isOn);
  }
  if (options.updateImages) {
    const { pinned, offered } = await readSources(state, metadata.id);
    if (!isSameSources(pinned, offered)) {
      annotations[ANNOTATION_IMAGE_SOURCES] = formatSources(offered);
    }
  }
  if (sameRecord(annotations, metadata.annotations)) return requests;
  return [applyChange(draftOf(Cluster, metadata, { spec, annotations })), ...requests];
}

/** The change of the rollout and auto-repair settings, if there is one. */
export async function maintenanceChanges(
  state: State,
  id: string,
  options: PolicyOptions,
): Promise<Change[]> {
  const { repairAfter, replaceAfter = "", rebootOnly = false, outsideWindows = false } = options;
  const off = /^\s*(?:off|none)\s*$/i.test(repairAfter ?? "");
  // An empty --replace-after is a reset, which also changes the rule.
  const resetsAlone = repairAfter === undefined && options.replaceAfter !== undefined;
  const hasDetails = replaceAfter !== "" || rebootOnly || outsideWindows;
  if (resetsAlone || hasDetails && (off || repairAfter === undefined)) {
    throw usageError(
      "the auto-repair options also need --repair-after, such as --repair-after 10m",
    );
  }
  const { schema } = ClusterMaintenance;
  const stored = await findResource(state, ClusterMaintenance, id);
  const before = stored?.spec ?? create(schema);
  const { $typeName: _, repair: kept, ...fields } = before;
  const repair = repairAfter === undefined
    ? kept
    : { after: repairAfter.trim(), replaceAfter, rebootOnly, outsideWindows };
  const probes = options.skipProbes?.toLowerCase().split(/[\s,]+/)
    .filter((kind) => kind !== "" && kind !== "none");
  const spec = create(schema, {
    ...fields,
    networkTrial: options.trial ?? fields.networkTrial,
    controlPlaneWatch: options.controlPlaneWatch ?? fields.controlPlaneWatch,
    skippedProbes: [...new Set(probes ?? fields.skippedProbes)],
    ...repair && !off && { repair },
  });
  if (equals(schema, before, spec)) return [];
  const metadata = stored?.metadata ?? newMetadata(ClusterMaintenance, id);
  return [applyChange(draftOf(ClusterMaintenance, metadata, { spec }))];
}
