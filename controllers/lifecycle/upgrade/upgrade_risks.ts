// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the risk checks of a machine's next installation or upgrade. @module */

import {
  type FactsOf,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Step as Step } from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterProbeStatus } from "../../../resources/config/config_verification.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import type { InstallImageSource } from "../../config/install/install_image.ts";
import { findTalosDowngrade } from "../../safety/risk/downgrade.ts";
import {
  IMAGE_RISK_INPUTS,
  IMAGE_RISK_SOURCES,
  imageRisksOf,
  readNextSchematic,
} from "../../safety/risk/image_change.ts";
import { findUntestedUpgrade, nameUpgrade } from "../../safety/risk/untested_upgrades.ts";
import { ACCEPTANCE, findRiskHold } from "../../safety/risk_decision.ts";
import type { SchematicReader } from "../../safety/risk/schematic_texts.ts";
import { identify, isSameImage } from "../../config/image/system_image.ts";
import type { UpgradeFacts } from "./upgrade_facts.ts";

/** The inputs of {@linkcode prepareRiskCheck}. */
export const UPGRADE_RISK_INPUTS = {
  acceptance: ACCEPTANCE,
  versions: quiet(parent(TalosUpgradeStatus, LABEL_CLUSTER)),
  probeStatus: quiet(parent(ClusterProbeStatus, LABEL_CLUSTER)),
  imageSources: IMAGE_RISK_SOURCES,
};

const NO_RISKS = { image: [], hold: undefined };

/** Reads what the checks need, unless the machine runs the desired image or is getting it. */
export async function prepareRiskCheck(
  machine: Resource<typeof ClusterMachine>,
  { current, wanted, seen, needsUpgradeFirst, acceptance, versions, probeStatus }:
    & Pick<UpgradeFacts, "current" | "wanted" | "seen" | "needsUpgradeFirst">
    & FactsOf<typeof UPGRADE_RISK_INPUTS>,
  { reader, read, installImages, signal }: {
    readonly reader: ReaderOf<typeof IMAGE_RISK_INPUTS>;
    readonly read: SchematicReader;
    readonly installImages: InstallImageSource;
    readonly signal: AbortSignal;
  },
): Promise<UpgradeFacts["findRisks"]> {
  const { step = Step.NONE, installed, target } = current?.spec ?? {};
  const isUndone = step === Step.RECOVER && !isSameImage(target, wanted);
  if (seen === undefined || step !== Step.NONE && !isUndone) return () => NO_RISKS;
  const running = identify(seen, wanted, installed, target);
  const isCurrent = installed !== undefined && isSameImage(running, wanted);
  // The machine ran that image before this upgrade, which a user rolls back.
  const isKnown = isCurrent || isUndone && isSameImage(installed, wanted);
  const facts = isKnown ? undefined : await readInputs(IMAGE_RISK_INPUTS, machine, reader);
  // An installed machine joins with the image that it has, and is checked as a member.
  const staysAsItIs = installed === undefined && facts?.running?.isInstalled &&
    !needsUpgradeFirst &&
    !facts.applied?.spec.clusterMachineConfigSha256;
  const schematic = facts && !staysAsItIs
    ? await readNextSchematic(facts, wanted.schematic, read, signal)
    : undefined;
  return () => {
    const next = { version: wanted.version, schematic };
    const image = facts === undefined || staysAsItIs
      ? []
      : imageRisksOf(machine.metadata.id, facts, next, installImages);
    const downgrade = current ? findTalosDowngrade(current.spec, wanted, versions?.spec) : [];
    const upgrade = nameUpgrade("Talos", installed?.version, wanted.version);
    const untested = findUntestedUpgrade(upgrade, probeStatus?.spec, machine.metadata.id);
    return { image, hold: findRiskHold([...image, ...downgrade, ...untested], acceptance) };
  };
}
