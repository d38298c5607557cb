// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the previewed configurations against the Talos version that their machines will get.
 *
 * @module
 */

import { modelOf } from "../../../controllers/config/config_text.ts";
import { versionChangeOf, whyConfigUnfit } from "../../../controllers/lifecycle/upgrade/fitness.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { listUpgradeNotes } from "../../../talos/config/upgrade_notes.ts";
import type { Configs } from "./configs.ts";
import {
  clustersOf,
  counted,
  type Effect,
  type Member,
  type PreviewContext,
  stayingIn,
} from "./context.ts";

/** The machines that each finding concerns, by its text. */
type Findings = Map<string, string[]>;

/**
 * Refuses a new version that would reject a configuration, and names what it silently changes.
 * Expects the new configurations in the overlay, so that a fix in the same change counts.
 *
 * A rollback, and a patch during an upgrade, only get a warning: the other machines can go on, and
 * the machine waits.
 *
 * @param unseen The machines whose new configuration is missing in the overlay.
 */
export async function predictTalosChecks(
  context: PreviewContext,
  configs: Configs,
  unseen: readonly Member[],
): Promise<{ effects: Effect[]; problems: { change: number; text: string }[] }> {
  const { before, after } = context;
  const effects: Effect[] = [];
  const problems = [];
  const skipped = new Set(unseen.map(({ metadata }) => metadata.id));
  for (const [cluster, change] of clustersOf(context, Cluster, ...configs.sourceTypes)) {
    const [old, version = ""] = [before, after]
      .map((state) => peekResource(state, Cluster, cluster)?.spec.talosVersion);
    const offer = peekResource(after, OfferedTalosVersion, version);
    if (old === undefined || offer === undefined) continue;
    const members = stayingIn(context, cluster).filter(({ metadata }) => !skipped.has(metadata.id));
    const { unfit, notes } = await checkMembers(context, members, talosOf(offer), old !== version);
    const isRefused = old !== version &&
      peekResource(before, TalosUpgradeStatus, cluster)?.spec.lastUpgradeVersion !== version;
    const ref = refOf(Cluster, cluster);
    for (const [problem, machines] of unfit) {
      const text = `${nameMachines(context, machines)} cannot get Talos ${version}: ${problem}`;
      if (isRefused) problems.push({ change, text });
      else effects.push({ ref, machines, text: `${text}.` });
    }
    for (const [note, machines] of notes) {
      effects.push({ ref, machines, text: `On ${nameMachines(context, machines)}, ${note}` });
    }
  }
  return { effects, problems };
}

function configOf(state: StateView, id: string): string {
  return new TextDecoder().decode(peekResource(state, ClusterMachineConfig, id)?.spec.data);
}

async function checkMembers(
  { before, after, pause }: PreviewContext,
  members: readonly Member[],
  to: string,
  isNewVersion: boolean,
): Promise<Readonly<Record<"unfit" | "notes", Findings>>> {
  const moving = members.flatMap(({ metadata: { id } }) => {
    const from = peekResource(before, MachineUpgrade, id)?.spec.installed?.talos ?? to;
    const isChecked = from !== to &&
      (isNewVersion || isLowerVersion(from, to) && configOf(before, id) !== configOf(after, id));
    return isChecked ? [{ id, from, config: configOf(after, id) }] : [];
  });
  const unfit: Findings = new Map();
  const notes: Findings = new Map();
  if (moving.length === 0) return { unfit, notes };
  const controlPlanes = members.filter(({ metadata }) =>
    LABEL_CONTROL_PLANE_ROLE in metadata.labels
  )
    .map(({ metadata }) => modelOf(configOf(after, metadata.id)));
  for (const alike of Map.groupBy(moving, ({ from, config }) => `${from} ${config}`).values()) {
    await pause();
    const [{ id = "", from = to, config = "" } = {}] = alike;
    const change = versionChangeOf(from, to, peekResource(before, MachineStatus, id));
    const add = (findings: Findings, text: string): void =>
      void findings.getOrInsert(text, []).push(...alike.map((machine) => machine.id));
    const problem = whyConfigUnfit(config, change);
    if (problem !== undefined) add(unfit, problem);
    for (const note of listUpgradeNotes(modelOf(config), controlPlanes, change)) {
      add(notes, `Talos 1.${note.minor} ${note.change}. ${note.advice}`);
    }
  }
  return { unfit, notes };
}

/** Names the machines that the caller may see, or else counts them. */
function nameMachines({ filteredView }: PreviewContext, ids: readonly string[]): string {
  const names = ids.flatMap((id) => {
    const status = filteredView.look(refOf(MachineStatus, id));
    return typeof status === "string"
      ? []
      : status.decode(MachineStatus.schema).network?.hostname || id;
  });
  return names.length === ids.length ? listedNames(names.sort()) : counted(ids);
}
