// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the risks of the first image that a machine gets in a cluster. @module */

import { missingFrom, siteArgumentsOf } from "../../../controllers/config/image/site_arguments.ts";
import { rejoinSchematic } from "../../../controllers/config/image/rejoin_schematic.ts";
import type { InstallImageSource } from "../../../controllers/config/install/install_image.ts";
import {
  IMAGE_RISK_INPUTS,
  type ImageRiskFacts,
  imageRisksOf,
  needsNextSchematic,
} from "../../../controllers/safety/risk/image_change.ts";
import type { Risk } from "../../../controllers/safety/risk_decision.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { LABEL_STATIC_MACHINE } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { type Member, readerOf } from "./context.ts";
import { requestedSchematic } from "./upgrade_risks.ts";
import { joinArgumentsFor } from "../../../resources/link/join_transport.ts";

/**
 * Covers the installation from boot media, and the upgrade of an installed machine to the cluster's
 * Talos. Patches count only if the state has the machine's configuration.
 */
export async function predictFirstImageRisks(
  state: StateView,
  member: Member,
  talos: string,
  source: InstallImageSource,
): Promise<Risk[]> {
  const { id } = member.metadata;
  const status = peekResource(state, MachineStatus, id);
  // A static provider boots other media for the installation.
  if (!status?.spec.maintenance || LABEL_STATIC_MACHINE in status.metadata.labels) return [];
  const facts = await readInputs(IMAGE_RISK_INPUTS, member, readerOf(state));
  const { running, cluster } = facts;
  if (!running || !cluster || running.isInstalled && running.talos === talos) return [];
  const joinArgs = peekResource(state, MachineJoinConfig, id)?.spec.config?.kernelArgs ?? [];
  const text = predictSchematic(facts, joinArgumentsFor(joinArgs, facts.settings.joinTransport));
  const schematic = text === undefined ? undefined : { text };
  return imageRisksOf(id, facts, { version: cluster.spec.talosVersion, schematic }, source);
}

/** Absent if only the image factory can tell, or if the controller does not check it either. */
function predictSchematic(facts: ImageRiskFacts, joinArgs: readonly string[]): string | undefined {
  const { running, requested, site } = facts;
  if (!running || !needsNextSchematic(facts) || joinArgs.length === 0) return undefined;
  // The arguments that an upgrade keeps depend on the configuration that is applied by then.
  if (running.isInstalled) return undefined;
  const isUnread = running.schematic !== "" && running.text === "";
  if (isUnread || (requested.schematic ?? running.schematic) !== running.schematic) {
    return undefined;
  }
  const text = requestedSchematic(running, requested);
  const siteArgs = missingFrom(text, siteArgumentsOf(running.cmdline, site?.settings, joinArgs));
  return rejoinSchematic(text, [...joinArgs, ...siteArgs]) ?? text;
}
