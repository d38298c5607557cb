// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts the risks of new images and versions. A preview does not call the image factory, so it
 * checks a schematic only if that follows from the running one. The controllers check every image.
 *
 * @module
 */

import {
  IMAGE_SETTINGS,
  type ImageSettings,
  settingsKey,
} from "../../../controllers/config/image/image_settings.ts";
import type { RunningImage } from "../../../controllers/config/image/running_image.ts";
import { driftRisk } from "../../../controllers/safety/config_risk/drift.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { keptArguments } from "../../../resources/talos/kernel_arguments.ts";
import { rejoinSchematic } from "../../../controllers/config/image/rejoin_schematic.ts";
import {
  changeOverlay,
  changeSchematic,
  schematicParts,
} from "../../../talos/config/schematic_text.ts";
import {
  IMAGE_RISK_INPUTS,
  type ImageRiskFacts,
  imageRisksOf,
} from "../../../controllers/safety/risk/image_change.ts";
import { PENDING_DOWNGRADES } from "../../../controllers/safety/risk/pending_upgrades.ts";
import type { Risk } from "../../../controllers/safety/risk_decision.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import {
  clustersOf,
  type Member,
  memberIn,
  type PreviewContext,
  readerOf,
  stayingIn,
} from "./context.ts";
import type { PredictedRisk } from "./risks.ts";
import {
  findExternalKubernetesDowngrade,
  hasOtherDrift,
} from "../../../controllers/safety/config_risk/external_upgrade.ts";
import { findExternalTalosDowngrade } from "../../../controllers/safety/risk/downgrade.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { joinArgumentsFor } from "../../../resources/link/join_transport.ts";

const CAUSES = [Cluster, MachineSet, MachineSetNode, ExtensionsConfiguration, KernelArgs];

/** The risks of the images and downgrades that the changes ask for. */
export async function predictUpgradeRisks(context: PreviewContext): Promise<PredictedRisk[]> {
  const { before, after } = context;
  const predicted: PredictedRisk[] = [];
  for (const [cluster, change] of clustersOf(context, ...CAUSES)) {
    const [from, to] = [before, after].map((state) => peekResource(state, Cluster, cluster));
    if (from === undefined || to?.metadata.phase !== "running") continue;
    const isNewTalos = from.spec.talosVersion !== to.spec.talosVersion;
    const { upgradeAttempt } = settingsOf(to.metadata);
    const isRetry = upgradeAttempt !== undefined &&
      upgradeAttempt !== settingsOf(from.metadata).upgradeAttempt;
    if (isNewTalos || from.spec.kubernetesVersion !== to.spec.kubernetesVersion) {
      const downgrades = await PENDING_DOWNGRADES.read(to, readerOf(after));
      predicted.push(...downgrades.map((found) => ({ ...found, cluster, change })));
    }
    for (const member of stayingIn(context, cluster)) {
      await context.pause();
      const machines = [member.metadata.id];
      const risks = await predictImageRisks(context, member, to.spec.talosVersion, isNewTalos);
      if (!isNewTalos) risks.push(...await predictExternalDowngrade(context, member, isRetry));
      const status = peekResource(before, ClusterMachineConfigStatus, member.metadata.id)?.spec;
      if (status?.drift && from.spec.kubernetesVersion !== to.spec.kubernetesVersion) {
        risks.push(...findExternalKubernetesDowngrade(status, () => to.spec.kubernetesVersion));
        if (hasOtherDrift(status)) risks.push(driftRisk(status.drift));
      }
      predicted.push(...risks.map((risk) => ({ risk, machines, cluster, change })));
    }
  }
  return predicted;
}

/** Other extensions or kernel arguments, and a retry, install the cluster's Talos version. */
async function predictExternalDowngrade(
  { before, after }: PreviewContext,
  member: Member,
  isRetry: boolean,
): Promise<Risk[]> {
  const upgrade = peekResource(before, MachineUpgrade, member.metadata.id)?.spec;
  const risks = upgrade?.target ? findExternalTalosDowngrade(upgrade, upgrade.target) : [];
  if (risks.length === 0 || isRetry) return risks;
  const earlier = await IMAGE_SETTINGS.read(memberIn(before, member), readerOf(before));
  const requested = await IMAGE_SETTINGS.read(member, readerOf(after));
  return settingsKey(earlier) === settingsKey(requested) ? [] : risks;
}

async function predictImageRisks(
  { before, after }: PreviewContext,
  member: Member,
  version: string,
  isNewTalos: boolean,
): Promise<Risk[]> {
  const { id } = member.metadata;
  const earlier = await IMAGE_SETTINGS.read(memberIn(before, member), readerOf(before));
  const requested = await IMAGE_SETTINGS.read(member, readerOf(after));
  if (!isNewTalos && settingsKey(earlier) === settingsKey(requested)) return [];
  const facts = await readInputs(IMAGE_RISK_INPUTS, member, readerOf(after));
  const installed = facts.upgrade?.spec.installed;
  // In a rollback, a machine that was not upgraded yet stays as it is.
  if (installed === undefined || isNewTalos && installed.version === version) return [];
  const joinArgs = peekResource(after, MachineJoinConfig, id)?.spec.config?.kernelArgs ?? [];
  const text = predictSchematic(
    facts,
    earlier,
    joinArgumentsFor(joinArgs, facts.settings.joinTransport),
  );
  if (!isNewTalos && text === undefined) return [];
  return imageRisksOf(id, facts, { version, schematic: text === undefined ? text : { text } });
}

function predictSchematic(
  { running, requested, stored }: ImageRiskFacts,
  earlier: ImageSettings,
  joinArgs: readonly string[],
): string | undefined {
  const returnsToOriginal = (["args", "extensions", "overlay"] as const)
    .some((name) => earlier[name] !== undefined && requested[name] === undefined);
  if (
    running === undefined || running.schematic !== "" && running.text === "" ||
    stored?.spec.schematicId !== running.schematic || returnsToOriginal ||
    earlier.schematic !== requested.schematic
  ) return undefined;
  const text = requestedSchematic(running, requested);
  return rejoinSchematic(text, joinArgs) ?? text;
}

/** The running schematic with the requested overlay, kernel arguments and extensions. */
export function requestedSchematic(running: RunningImage, requested: ImageSettings): string {
  const { args, extensions } = schematicParts(running.text);
  return changeSchematic(
    changeOverlay(running.text, requested.overlay),
    requested.args ? [...requested.args, ...keptArguments(args, requested.args)] : args,
    requested.extensions ?? (running.schematic === "" ? running.extensions : extensions),
  );
}
