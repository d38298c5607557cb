// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans an adoption, and lets the server and the nodes check the plan. It changes nothing. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import { ANNOTATION_VERSION_CONTRACT } from "../../../resources/labels.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { withJoinDocuments } from "../../../talos/config/adoption/join_documents.ts";
import { type Finding, planAdoption } from "../../../talos/config/adoption/plan.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { makeJoinConfig } from "../../../talos/config/join_config.ts";
import { planChanges, refusalOf } from "../plan/change_set.ts";
import { mapNodes } from "../map_nodes.ts";
import { applyWithoutReboot, checkNodes, type FoundNodes, type ReadNode } from "./nodes.ts";
import { describePodAdmin, POD_ADMIN } from "./print.ts";
import { type Adoption, changesOf, findStoredFiles } from "./resources.ts";
import type { AdoptingServer, Target } from "./server.ts";
import { deriveSettings } from "./settings.ts";
import { readPatchFiles } from "./patch_files.ts";
import { FIRST_TRUSTED_ROOTS, joinCaIn, TOO_OLD_FOR_CA } from "../../../talos/config/join_ca.ts";
import { talosMinor } from "../../../lib/lang/version.ts";

/** The option `--grpc-tunnel`. */
export interface TunnelOptions {
  readonly grpcTunnel?: boolean;
}

/** The options that affect the plan. */
export interface PrepareOptions extends TunnelOptions {
  readonly podAdmin?: "keep" | "remove";
  readonly patch?: readonly string[];
}

/** The documents that connect a node to the server. */
export async function joinDocumentsOf(
  state: State,
  joinToken: string,
  { grpcTunnel = false }: TunnelOptions,
): Promise<string> {
  const [api] = await findResources(state, SiderolinkAPIConfig);
  if (api === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "The server accepts no machines: it has no machine API",
    );
  }
  return makeJoinConfig({
    apiUrl: api.spec.machineApiAdvertisedUrl,
    ca: api.spec.joinCa,
    joinToken,
    useGrpcTunnel: grpcTunnel,
    eventSinkPort: api.spec.eventsPort,
    logServerPort: api.spec.logsPort,
  }).config;
}

/** Whether the server names installers by their schematic. */
export async function hasFactory(state: State): Promise<boolean> {
  const installer = sourcesOf((await findResources(state, FeaturesConfig))[0])?.installerImage;
  return !installer || installer.includes(".Schematic");
}

function refusal(name: string, reason: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot adopt cluster "${name}": ${reason}`);
}

/** Refuses a name that is invalid, or that belongs to anything but an adoption of these nodes. */
function checkTarget({ name, cluster, members }: Target, adoption: Adoption): void {
  if (!/^\w[\w-]*$/.test(name)) {
    throw refusal(name, 'choose a name of letters, digits, "-" and "_" with --name');
  }
  if (cluster === undefined) return;
  const { annotations, phase } = cluster.metadata;
  if (phase !== "running") throw refusal(name, "it is being removed; finish that with --abort");
  if (!isImporting(cluster.metadata)) {
    throw refusal(name, "the server has a cluster of this name; choose another with --name");
  }
  const ids = new Set(adoption.machines.map(({ id }) => id));
  const isSame = members.every((id) => ids.has(id)) &&
    annotations[SETTINGS.endpoint.key] === adoption.endpoint &&
    cluster.spec.talosVersion === adoption.release &&
    cluster.spec.kubernetesVersion === adoption.kubernetesVersion;
  if (isSame) return;
  throw refusal(
    name,
    "its adoption began with other machines, versions or another endpoint; undo it with --abort",
  );
}

/** An adoption that has begun keeps its choice. */
function choosePodAdmin({ name, cluster }: Target, { podAdmin }: PrepareOptions) {
  if (cluster === undefined) return podAdmin;
  const stored = settingsOf(cluster.metadata).podAdmin;
  if (stored !== undefined && stored === (podAdmin ?? stored)) return stored;
  if (!isImporting(cluster.metadata)) return podAdmin;
  throw refusal(name, "its adoption began with another --pod-admin; undo it with --abort");
}

function askAboutPodAdmin({ podAdmin, podAdminChoice, machines }: Adoption): Finding[] {
  if (podAdmin === undefined || podAdminChoice !== undefined) return [];
  const message = `${describePodAdmin(podAdmin)}; pass "--pod-admin keep" (${POD_ADMIN.keep}) ` +
    `or "--pod-admin remove" (${POD_ADMIN.remove})`;
  return [{ message, machines: machines.map(({ name }) => name) }];
}

/**
 * Plans the adoption. A plan without blockers has passed the server's validation and each node's
 * dry run.
 */
export async function prepareAdoption(
  { state, channel }: AdoptingServer,
  found: FoundNodes,
  target: Target,
  options: PrepareOptions,
): Promise<Adoption> {
  await checkNodes(found);
  const join = await joinDocumentsOf(state, "dry-run", options);
  const isTooOld = found.nodes.some(({ talosVersion }) =>
    talosMinor(talosVersion) < FIRST_TRUSTED_ROOTS
  );
  if (isTooOld && joinCaIn(join) !== "") throw refusal(target.name, TOO_OLD_FOR_CA);
  const pinned = target.cluster?.metadata.annotations[ANNOTATION_VERSION_CONTRACT];
  const files = readPatchFiles(options.patch ?? [], found.nodes);
  const keepsFiles = !options.patch?.length && isImporting(target.cluster?.metadata);
  const given = keepsFiles ? await findStoredFiles(state, target.name) : files.given;
  const plan = planAdoption(found.nodes, join, pinned ? parseContract(pinned) : undefined, given);
  const offered = await findResources(state, OfferedTalosVersion);
  const release = offered.find(({ metadata }) => metadata.id === plan.talosVersion) ??
    offered.find((each) => talosOf(each) === plan.talosVersion);
  const adoption = {
    ...plan,
    name: target.name,
    release: release?.metadata.id ?? plan.talosVersion,
    settings: deriveSettings(plan, await hasFactory(state)),
    skippedFiles: files.skipped,
    podAdminChoice: plan.podAdmin && choosePodAdmin(target, options),
  };
  checkTarget(target, adoption);
  const open = askAboutPodAdmin(adoption);
  if (plan.blockers.length + open.length > 0) {
    return { ...adoption, blockers: [...plan.blockers, ...open] };
  }
  if (target.cluster === undefined) {
    const refused = refusalOf(await planChanges(channel, changesOf(adoption)));
    if (refused !== undefined) throw refused;
  }
  const blockers = await mapNodes(plan.machines, async (node) => {
    const message = await whyRefused(node, withJoinDocuments(node.config, join)) ??
      await whyRefused(node, node.generated, EMPTY_VALUES);
    return message === undefined ? [] : [{ message, machines: [node.name] }];
  });
  return { ...adoption, blockers: blockers.flat() };
}

/** Talos tells an empty list or mapping from a missing one, but no patch can produce it. */
const EMPTY_VALUES =
  '; remove empty values such as "env: {}" or "files: []" from its configuration';

/** Why a node's dry run refuses a configuration. */
export async function whyRefused(
  node: ReadNode,
  config: string,
  advice = "",
): Promise<string | undefined> {
  try {
    await applyWithoutReboot(node, config, { dryRun: true });
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return formatError(error) + advice;
  }
}
