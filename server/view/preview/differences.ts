// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the configuration diffs of a preview, grouping machines whose diff is the same.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { isSameBytes } from "../../../base/bytes.ts";
import { redactedText } from "../../../controllers/config/apply/config_text.ts";
import { isApplied, readConfigRisks } from "../../../controllers/risk/config/machine_facts.ts";
import { MACHINE_SETTINGS } from "../../../controllers/upgrade/machine_settings.ts";
import { refOf, type ResourceType } from "../../../cosi/resource.ts";
import { listResources, peekResource } from "../../../cosi/typed.ts";
import { hasPodAdmin } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_config_version.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../../resources/config/cluster_machine_config.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/cluster_machine_config_patch.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/cluster_machine_config_status.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret, selectSecrets } from "../../../resources/config/config_secret.ts";
import { MachineConfigGenOption } from "../../../resources/config/machine_config_gen_option.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_TALOS_VERSION,
} from "../../../resources/labels.ts";
import { MachineInstallDiskConfig } from "../../../resources/machine/machine_install_disk_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/machine_install_disk_status.ts";
import { MachineStatus } from "../../../resources/machine/machine_status.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { trialMsOf } from "../../../resources/maintenance/timings.ts";
import { ClusterSite, siteRevisionOf } from "../../../resources/site/site.ts";
import { diffTexts } from "../../../talos/config/diff.ts";
import { changedSettings, type SettingChange } from "../../../talos/config/effects/settings.ts";
import {
  listTryModeWarnings,
  listUntestedWarnings,
} from "../../../talos/config/effects/warnings.ts";
import { createOverlay } from "../../api/overlay.ts";
import { changedVariableSources } from "./assignments.ts";
import type { Configs } from "./configs.ts";
import {
  changesToTypes,
  clustersOf,
  type Member,
  type PreviewContext,
  readerOf,
  stayingIn,
} from "./context.ts";
import { listLeftByTalos } from "./left_by_talos.ts";
import type { PredictedRisk } from "./risks.ts";

/** Members of one cluster with equal changed lines, or with the same error. */
export interface Difference {
  readonly cluster: string;
  /** The index of the change that causes the difference. */
  readonly change: number;
  readonly members: Member[];
  readonly diff: string;
  /** Why generation fails, whether it did before the change, and whether it lacks an input. */
  readonly error?: { readonly text: string; readonly isOld: boolean; readonly isWait: boolean };
  readonly warnings: readonly string[];
  /** What changes on machines that already have a configuration. */
  readonly settings?: readonly SettingChange[];
}

/** The result for one machine. Warnings parse both configurations, so they are found once per group. */
interface Comparison extends Pick<Difference, "diff" | "error"> {
  /** The generated configuration. */
  readonly data?: Uint8Array;
  readonly analyze?: () => Pick<Difference, "warnings" | "settings">;
}

const CONFIG_SOURCES = [ConfigPatch, ConfigSecret, Cluster, ClusterSite, MachineInstallDiskConfig];

/** Sets and nodes change with every scaling, but only two of their settings reach a configuration. */
function sourceTypesOf(context: PreviewContext): ResourceType[] {
  const setsAny = changesToTypes(context, MachineSet, MachineSetNode).some(({ ref }) =>
    [SETTINGS.installerImage, SETTINGS.secretDocuments].some(({ key }) =>
      context.before.peek(ref)?.metadata.annotations[key] !==
        context.after.peek(ref)?.metadata.annotations[key]
    )
  );
  return setsAny ? [...CONFIG_SOURCES, MachineSet, MachineSetNode] : CONFIG_SOURCES;
}

/** No further configuration is generated after this time; each takes some 20 ms. */
const GENERATING_MS = 3_000;
const ONLY_SECRETS = "@@ -1 +1 @@ only secrets change, which are not shown\n";

/** Generates one configuration for all members that have the same sources. */
export async function findDifferences(
  context: PreviewContext,
  configs: Configs,
): Promise<{ differences: Difference[]; unseen: Member[]; risks: PredictedRisk[] }> {
  const risks: PredictedRisk[] = [];
  const groups = new Map<string, Difference>();
  const unseen: Member[] = [];
  let leftMs = context.generatingMs ?? GENERATING_MS;
  const clusters = new Map([
    ...changedVariableSources(context).map(({ cluster, index }) => [cluster, index] as const),
    ...clustersOf(context, ...sourceTypesOf(context)),
  ]);
  for (const [cluster, change] of clusters) {
    await configs.pinSources(context.after, cluster);
    const bySources = new Map<string, Difference | undefined>();
    const generated = new Map<string, Uint8Array | undefined>();
    for (const member of stayingIn(context, cluster)) {
      await context.pause();
      const { id } = member.metadata;
      if (typeof context.filteredView.look(refOf(ClusterMachineConfigPatch, id)) === "string") {
        continue;
      }
      const sources = await findChangedSources(context, configs, cluster, member);
      if (sources === undefined) continue;
      if (!bySources.has(sources)) {
        if (leftMs <= 0) {
          unseen.push(member);
          continue;
        }
        const startMs = performance.now();
        const found = await compare(context, configs, cluster, id);
        leftMs -= performance.now() - startMs;
        // Whether a change reboots depends on the version of Talos.
        const key = JSON.stringify([
          cluster,
          talosOf(context, id),
          found?.error,
          found?.diff.match(/^[+-].*/gm),
        ]);
        generated.set(sources, found?.data);
        if (found && !groups.has(key)) {
          const { analyze, data: _, ...difference } = found;
          const analysis = analyze?.() ?? { warnings: [] };
          groups.set(key, { ...difference, ...analysis, cluster, change, members: [] });
        }
        bySources.set(sources, found && groups.get(key));
      }
      bySources.get(sources)?.members.push(member);
      const data = generated.get(sources);
      const status = peekResource(context.before, ClusterMachineConfigStatus, id);
      const found = data
        ? await readConfigRisks(member, data, status, readerOf(context.after))
        : [];
      risks.push(...found.map((risk) => ({ risk, cluster, change, machines: [id] })));
      // A missing input of this machine says nothing about the others with the same sources.
      if (bySources.get(sources)?.error?.isWait) bySources.delete(sources);
    }
  }
  return {
    differences: [...groups.values()].sort((a, b) => b.members.length - a.members.length),
    unseen,
    risks,
  };
}

function talosOf({ before }: PreviewContext, id: string): string | undefined {
  return before.peek(refOf(MachineStatus, id))?.metadata.labels[LABEL_TALOS_VERSION];
}

/** The status of a machine that certainly has not received its generated configuration. */
export function findLagging({ before }: Pick<PreviewContext, "before">, id: string) {
  const status = peekResource(before, ClusterMachineConfigStatus, id);
  const data = peekResource(before, ClusterMachineConfig, id)?.spec.data;
  if (!status?.spec.redactedCurrentMachineConfig || !data || isApplied(data, status)) return;
  return status.spec.applyingSha256 ? undefined : status;
}

/** Returns a hash of a member's configuration inputs, or `undefined` if none of them changes. */
async function findChangedSources(
  context: PreviewContext,
  configs: Configs,
  cluster: string,
  member: Member,
): Promise<string | undefined> {
  const { id, labels, annotations } = member.metadata;
  await configs.collectPatches(context.after, id);
  await configs.chooseDisk(context.after, id);
  const [before, after] = await Promise.all([context.before, context.after].map(async (state) => {
    const { installerImage, secretDocuments } = await MACHINE_SETTINGS.read(
      member,
      readerOf(state),
    );
    const patches = peekResource(state, ClusterMachineConfigPatch, id);
    const secrets = listResources(state, ConfigSecret, { [LABEL_CLUSTER]: cluster });
    return JSON.stringify([
      patches?.spec.patches,
      patches && [...selectSecrets(patches.metadata, secrets).found],
      peekResource(state, MachineInstallDiskStatus, id)?.spec.disk,
      peekResource(state, Cluster, cluster)?.spec.features,
      [
        installerImage,
        secretDocuments,
        hasPodAdmin(peekResource(state, Cluster, cluster)?.metadata),
      ],
      peekResource(state, ClusterConfigVersion, cluster)?.spec.version,
      sourcesOf(peekResource(state, ClusterConfigVersion, cluster)),
      siteRevisionOf(
        peekResource(state, ClusterSite, cluster),
        peekResource(state, ClusterConfigVersion, cluster),
      ),
    ]);
  }));
  if (before === after) return undefined;
  const image = context.before.peek(refOf(MachineConfigGenOption, id))?.protoSpec.toBase64();
  const hasConfig = context.before.peek(refOf(ClusterMachineConfig, id)) !== undefined;
  const rest = [
    LABEL_CONTROL_PLANE_ROLE in labels,
    annotations,
    talosOf(context, id),
    image,
    hasConfig,
    findLagging(context, id)?.spec.redactedCurrentMachineConfig,
  ];
  return createHash("sha256").update(`${before}${after}${JSON.stringify(rest)}`).digest("base64");
}

async function compare(
  context: PreviewContext,
  configs: Configs,
  cluster: string,
  id: string,
): Promise<Comparison | undefined> {
  const stored = peekResource(context.before, ClusterMachineConfig, id)?.spec;
  const made = await configs.generate(context.after, id);
  if (!("data" in made)) {
    const text = "error" in made ? made.error : made.waiting;
    // A machine may lack an input for reasons of its own, which must not refuse the change.
    const isOld = Boolean(stored?.generationError) || "waiting" in made && (stored === undefined ||
          "waiting" in await configs.generate(createOverlay(context.before), id));
    return { diff: "", error: { text, isOld, isWait: "waiting" in made } };
  }
  const lagging = findLagging(context, id);
  if (stored !== undefined && isSameBytes(stored.data, made.data)) return undefined;
  if (isApplied(made.data, lagging)) return undefined;
  await context.pause();
  const before = lagging?.spec.redactedCurrentMachineConfig ??
    (stored ? redactedText(stored.data) : "");
  const after = redactedText(made.data);
  await context.pause();
  const hasTrial = trialMsOf(peekResource(context.after, ClusterMaintenance, cluster)?.spec) > 0;
  const analyze = () => {
    const changes = changedSettings(before, after);
    const settings = before === "" ? [] : changes;
    const warnings = [...listTryModeWarnings(changes, hasTrial), ...listUntestedWarnings(settings)];
    return { warnings: [...warnings, ...listLeftByTalos(before, after)], settings };
  };
  return { diff: diffTexts(before, after) || ONLY_SECRETS, data: made.data, analyze };
}
