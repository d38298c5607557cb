// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster show`: the settings that `cluster set` changes, on one page. @module */

import { create } from "@bufbuild/protobuf";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { addressOf } from "../../../resources/cluster/own_endpoint.ts";
import {
  isPlainSetting,
  settingsIn,
  valuesByLabel,
} from "../../../resources/cluster/setting_fields.ts";
import type { Setting, SettingGroup } from "../../../resources/cluster/setting_declaration.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterIndependence,
  INDEPENDENCE_LABEL,
  verdictOf,
} from "../../../resources/risk/independence.ts";
import type { ServerDependency } from "../../../proto/gen/batuta/independence_pb.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { targetOf } from "../../../resources/templates/ids.ts";
import { describeChannel } from "../cluster/channel.ts";
import { describeContract } from "../cluster/contract.ts";
import { describeDisruptions } from "../cluster/disruptions.ts";
import { describeImages } from "../cluster/images.ts";
import { getCluster, readCluster } from "../cluster/list.ts";
import { listSets } from "../cluster/sets.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames } from "../machine/name.ts";
import { describeMaintenance, describeRepairs } from "../maintenance/show.ts";
import type { OutputOptions } from "../output/formats.ts";
import { type Description, formatFields, print } from "../output/print.ts";
import { readingOnce } from "../questions.ts";
import { readBalancer } from "./cluster_policy.ts";
import { controlPlanesOf } from "./cluster_set.ts";
import { readLists } from "./extensions.ts";
import { readPatches, unlessDenied } from "./scope.ts";
import { vipOf } from "./vip.ts";

function fieldsOf(
  settings: readonly Setting[],
  { annotations }: Metadata,
): Record<string, string[]> {
  return Object.fromEntries(
    Object.entries(valuesByLabel(settings, annotations)).map(([label, value]) => [label, [value]]),
  );
}

function rowsOf(dependencies: readonly ServerDependency[] = []) {
  return dependencies.map(({ code, message, nextStep, commands }) => (
    { code, message, nextStep, commands }
  ));
}

async function describeBasics(state: State, id: string): Promise<Description> {
  const labels = { [LABEL_CLUSTER]: id };
  const [{ metadata, spec }, balancer, policy, lists, sets, patches, independence] = await Promise
    .all([
      readCluster(state, id),
      readBalancer(state, id),
      findResource(state, RiskPolicy, RISK_POLICY_ID),
      readLists(state, id),
      listSets(state, id),
      // A Reader may not see patches.
      readPatches(state, labels).catch(unlessDenied),
      findResource(state, ClusterIndependence, id),
    ]);
  const scope = patches && { labels, members: [], patches };
  const data = {
    talos: spec.talosVersion,
    kubernetes: spec.kubernetesVersion,
    ...addressOf(metadata.annotations, balancer),
    loadBalancer: balancer,
    vip: (scope && vipOf(controlPlanesOf(scope, sets))) ?? "",
    bootsWithoutServer: verdictOf(independence?.spec),
    serverDependencies: rowsOf(independence?.spec.dependencies),
    unverifiedDependencies: rowsOf(independence?.spec.unverified),
    deletionProtection: settingsOf(metadata).deletionProtection ??
      policy?.spec.deletionProtection ?? false,
    extensions: lists.map(({ metadata, spec }) => (
      { target: targetOf(metadata.labels), extensions: spec.extensions }
    )),
    patches: scope?.patches.map(({ metadata }) => metadata.id) ?? null,
    settings: Object.fromEntries(
      Object.values<Setting>(SETTINGS).map((
        { key },
      ) => [key.replace(/.*\//, ""), metadata.annotations[key] ?? null]),
    ),
  };
  const names = await readHostNames(state, data.extensions.map(({ target }) => target));
  const text = formatFields({
    "Talos": [data.talos],
    "Kubernetes": [data.kubernetes],
    ...fieldsOf(settingsIn("Network"), metadata),
    [SETTINGS.endpoint.label]: [
      data.endpoint + (data.endpoint === balancer ? " (the server's load balancer)" : ""),
    ],
    [SETTINGS.formerEndpoints.label]: data.formerEndpoints,
    [SETTINGS.issuer.label]: [data.issuer],
    "VIP": [data.vip],
    [INDEPENDENCE_LABEL]: [
      data.bootsWithoutServer,
      ...[...data.serverDependencies, ...data.unverifiedDependencies].flatMap((
        { code, message, nextStep, commands },
      ) => [
        `- ${message} (${code})`,
        `  ${nextStep}`,
        ...commands.map((command) => `  $ ${command}`),
      ]),
    ],
    ...fieldsOf(settingsIn("Safety", "Adoption"), metadata),
    [SETTINGS.deletionProtection.label]: [data.deletionProtection ? "on" : "off"],
    "Extensions": data.extensions.map(({ target, extensions }) =>
      `${names.inText(target)}: ${extensions.join(", ") || "none"}`
    ),
    "Config patches": data.patches ?? [],
  });
  return { data, text };
}

/** All settings of a cluster, in sections. */
export async function describeCluster(state: State, id: string): Promise<Description> {
  const rules = findResource(state, ClusterMaintenance, id)
    .then((stored) => stored?.spec ?? create(ClusterMaintenance.schema));
  const section = async (key: string, heading: string, described: Promise<Description>) => (
    { key, heading, ...await described }
  );
  const group = async (key: string, heading: SettingGroup, described: Promise<Description>) => {
    const [{ data, text }, { metadata }] = await Promise.all([described, readCluster(state, id)]);
    const fields = fieldsOf(settingsIn(heading).filter(isPlainSetting), metadata);
    return { key, heading, data, text: text + formatFields(fields) };
  };
  const [basics, ...sections] = await Promise.all([
    describeBasics(state, id),
    group("channel", "Upgrades", describeChannel(state, id)),
    section("contract", "Version contract", describeContract(state, id)),
    group("images", "Images", describeImages(state, id)),
    section("disruptions", "Disruptions", describeDisruptions(state, id)),
    section("maintenance", "Maintenance", describeMaintenance(state, id, rules)),
    section("repair", "Auto-repair", describeRepairs(state, id, rules)),
  ]);
  const parts = Object.fromEntries(sections.map(({ key, data }) => [key, data]));
  const text = basics.text +
    sections.map(({ heading, text }) => `\n${heading}:\n${text.replace(/^(?=.)/gm, "  ")}`)
      .join("");
  return { data: { cluster: id, ...basics.data, ...parts }, text };
}

/** Prints the settings of a cluster. */
export async function runClusterShow(
  word: string | undefined,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  await withState(options, async (remote) => {
    const state = readingOnce(remote);
    // Further reads depend on the sets, so these come with the first reply. An error comes later.
    if (word !== undefined) listSets(state, word.trim()).catch(() => {});
    const { data, text } = await describeCluster(state, await getCluster(state, word));
    print(options.output, data, () => text);
  });
}
