// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the configuration diffs of a preview, grouping machines whose diff is the same.
 *
 * @module
 */

import { isSameBytes } from "../../../lib/base/bytes.ts";
import { redactedText } from "../../../controllers/config/config_text.ts";
import {
  isApplied,
  readConfigRisks,
} from "../../../controllers/safety/config_risk/machine_facts.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_TALOS_VERSION } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { trialMsOf } from "../../../resources/maintenance/timings.ts";
import { diffTexts } from "../../../talos/config/diff.ts";
import { diffMasked, maskConfig } from "../../../talos/config/mask.ts";
import {
  changedSettings,
  onTalos,
  type SettingChange,
} from "../../../talos/config/effects/settings.ts";
import { isUnknownTalos, LAST_KNOWN_MINOR } from "../../../resources/talos/minors.ts";
import {
  listTryModeWarnings,
  listUntestedWarnings,
} from "../../../talos/config/effects/warnings.ts";
import { createOverlay } from "../../api/overlay.ts";
import type { Configs } from "./configs.ts";
import {
  clustersOf,
  derive,
  type Member,
  type PreviewContext,
  readerOf,
  stayingIn,
} from "./context.ts";
import { digestOf } from "./input_digest.ts";
import { listLeftByTalos } from "./left_by_talos.ts";
import { refreshNetwork } from "./network.ts";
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

/** The result for one machine. Masks and warnings parse both configurations, so that is done once per group. */
interface Comparison extends Pick<Difference, "error"> {
  /** The changed lines, which identify the group. They are not masked. */
  readonly lines?: readonly string[] | null;
  readonly analyze?: () => Pick<Difference, "diff" | "warnings" | "settings">;
}

/** The result that the members with the same inputs share. */
interface Shared {
  readonly group: Difference | undefined;
  readonly config: Resource<typeof ClusterMachineConfig> | undefined;
}

/** The settings whose risks depend on the cluster's network. */
const NETWORK_SETTINGS = /Network(?:Rule|DefaultAction)|Kube(?:Prism|Proxy|Span)|cluster\.proxy/i;

const HAS_CORRECTIONS = "the diff includes corrections by this version of the server, " +
  "or an earlier reordering of documents, which running machines get only with a change of yours";
const ONLY_SECRETS = "@@ -1 +1 @@ only secrets change, which are not shown\n";

/** Generates one configuration for all members that have the same inputs, into the overlay. */
export async function findDifferences(
  context: PreviewContext,
  configs: Configs,
): Promise<{ differences: Difference[]; unseen: Member[]; risks: PredictedRisk[] }> {
  const groups = new Map<string, Difference>();
  const unseen: Member[] = [];
  let leftMs = context.generatingMs ?? Infinity;
  for (const [cluster, change] of clustersOf(context, ...configs.sourceTypes)) {
    await configs.pinSources(context.after, cluster);
    const byInputs = new Map<string, Shared>();
    for (const { metadata: { id } } of stayingIn(context, cluster)) {
      await context.pause();
      const member = peekResource(context.after, ClusterMachine, id);
      const inputs = await hashChangedInputs(context, configs, id);
      if (member === undefined || inputs === undefined) continue;
      let shared = byInputs.get(inputs);
      if (shared === undefined && leftMs > 0 && !context.withheld?.has(cluster)) {
        const startMs = performance.now();
        const found = await compare(context, configs, cluster, id);
        leftMs -= performance.now() - startMs;
        shared = {
          group: found && groupOf(groups, found, { cluster, change }, talosOf(context, id)),
          config: peekResource(context.after, ClusterMachineConfig, id),
        };
        // A missing input of this machine says nothing about the others.
        if (!found?.error?.isWait) byInputs.set(inputs, shared);
      } else if (shared?.config !== undefined) {
        const { spec, metadata: { labels } } = shared.config;
        derive(context.after, ClusterMachineConfig, id, { spec, labels });
      }
      (shared === undefined ? unseen : shared.group?.members)?.push(member);
    }
  }
  const differences = [...groups.values()].sort((a, b) => b.members.length - a.members.length);
  return { differences, unseen, risks: await findRisks(context, differences) };
}

/** Whether a change reboots depends on the version of Talos, so each version has its own group. */
function groupOf(
  groups: Map<string, Difference>,
  { analyze, lines, ...found }: Comparison,
  cause: Pick<Difference, "cluster" | "change">,
  talos: string | undefined,
): Difference {
  const key = JSON.stringify([cause.cluster, talos, found.error, lines]);
  const group = groups.get(key) ??
    { ...found, ...analyze?.() ?? { diff: "", warnings: [] }, ...cause, members: [] };
  groups.set(key, group);
  return group;
}

/** Runs after all configurations are generated, because some risks compare the members. */
async function findRisks(
  context: PreviewContext,
  differences: readonly Difference[],
): Promise<PredictedRisk[]> {
  const { before, after, pause } = context;
  const ofNetwork = differences.filter(({ settings = [] }) =>
    settings.some(({ id }) => NETWORK_SETTINGS.test(id))
  );
  const clusters = new Set(ofNetwork.map(({ cluster }) => cluster));
  await Promise.all(clusters.values().map((cluster) => refreshNetwork(context, cluster)));
  const risks: PredictedRisk[] = [];
  for (const { cluster, change, members, error } of differences) {
    for (const member of error ? [] : members) {
      await pause();
      const { id } = member.metadata;
      const data = peekResource(after, ClusterMachineConfig, id)?.spec.data;
      const status = peekResource(before, ClusterMachineConfigStatus, id);
      const found = data ? await readConfigRisks(member, data, status, readerOf(after)) : [];
      risks.push(...found.map((risk) => ({ risk, cluster, change, machines: [id] })));
    }
  }
  return risks;
}

function talosOf({ before }: PreviewContext, id: string): string | undefined {
  return before.peek(refOf(MachineStatus, id))?.metadata.labels[LABEL_TALOS_VERSION];
}

/** The status of a machine that certainly runs something else than its generated configuration. */
export function findLagging({ before }: Pick<PreviewContext, "before">, id: string) {
  const status = peekResource(before, ClusterMachineConfigStatus, id);
  const data = peekResource(before, ClusterMachineConfig, id)?.spec.data;
  if (!status?.spec.redactedCurrentMachineConfig || !data) return undefined;
  if (status.spec.drift !== undefined) return status;
  return isApplied(data, status) || status.spec.applyingSha256 ? undefined : status;
}

/** Hashes all that a member's diff depends on; `undefined` if its inputs stay, or are hidden. */
async function hashChangedInputs(
  context: PreviewContext,
  configs: Configs,
  id: string,
): Promise<string | undefined> {
  const { before, after, filteredView } = context;
  if (typeof filteredView.look(refOf(ClusterMachineConfigPatch, id)) === "string") return;
  await configs.collectPatches(after, id);
  await configs.chooseDisk(after, id);
  const [old, wanted] = [await configs.hashInputs(before, id), await configs.hashInputs(after, id)];
  const lagging = findLagging(context, id)?.spec;
  const running = [lagging?.redactedCurrentMachineConfig, lagging?.drift?.sha256];
  return old === wanted ? undefined : digestOf([old, wanted, talosOf(context, id), running]);
}

function describeUnchecked(talos: string): string {
  return `not checked for Talos ${talos.replace(/^v/, "")}: the validation, effects, reboots and ` +
    `risks of the change follow the rules of 1.${LAST_KNOWN_MINOR}, the last that this Batuta knows`;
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
    return { error: { text, isOld, isWait: "waiting" in made } };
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
    const talos = talosOf(context, id) ?? "";
    const changes = onTalos(changedSettings(before, after), talos);
    const settings = before === "" ? [] : changes;
    const warnings = [
      ...listTryModeWarnings(changes, hasTrial),
      ...isUnknownTalos(talos) ? [describeUnchecked(talos)] : listUntestedWarnings(settings),
    ];
    const origin = peekResource(context.after, ClusterMachineConfig, id)?.spec.origin;
    if (stored?.origin?.isOutdated && !origin?.isOutdated) warnings.push(HAS_CORRECTIONS);
    const diff = diffMasked(maskConfig(before), maskConfig(after)) || ONLY_SECRETS;
    return { diff, warnings: [...warnings, ...listLeftByTalos(before, after)], settings };
  };
  return { lines: diffTexts(before, after).match(/^[+-].*/gm), analyze };
}
