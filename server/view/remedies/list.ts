// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fits the remedies that a reason code declares to the state of a cluster. @module */

import { ctl } from "../../../lib/base/shell.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import {
  declaredRemedies,
  fillIn,
  type Values,
} from "../../../resources/reasons/declared_remedies.ts";
import { isSpecific, orderByLoss, type Remedy } from "../../../resources/reasons/remedy.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { createAdvisors } from "./advisors.ts";
import { behindLock } from "./guards.ts";
import { forOwner } from "./owned_changes.ts";
import { namesOf, type Situation } from "./situation.ts";

const ADVISORS = createAdvisors(listRemedies);

/** The remedies that apply now, from the least loss to the most. */
export async function listRemedies(situation: Situation): Promise<Remedy[]> {
  const remedies = await fit(situation);
  if (situation.isOverdue && !remedies.some(isSpecific)) {
    const ofDeadline = await fit({
      ...situation,
      code: RolloutReason.ProgressDeadlineExceeded.code,
    });
    remedies.push(...remedies.length === 0 ? ofDeadline : ofDeadline.filter(isSpecific));
  }
  if (remedies.length === 0) return [];
  const possible = await forOwner(situation, behindLock(situation, orderByLoss(remedies)));
  return orderByLoss(possible).map((remedy) => withTalosconfig(situation, remedy));
}

/** A user who has only logged in has no context for `talosctl`. */
function withTalosconfig({ cluster }: Situation, remedy: Remedy): Remedy {
  const { command, description } = remedy;
  const setUp = ctl("talosconfig", ...cluster === "" ? [] : [cluster]);
  if (command.startsWith("talosctl ")) return { ...remedy, command: `${setUp} &&\n${command}` };
  if (!description.includes("`talosctl ") || description.includes(setUp)) return remedy;
  return { ...remedy, description: `${description} \`${setUp}\` sets up talosctl.` };
}

async function fit(situation: Situation): Promise<Remedy[]> {
  const { code, named, machines } = situation;
  const ids = (named.length > 0 ? named : machines).map(({ id }) => id);
  const remedies: Remedy[] = [];
  let hasFitted = false;
  for (const declared of declaredRemedies(code)) {
    if (declared.advisor !== undefined) {
      const fitted = await ADVISORS[declared.advisor](situation, declared);
      hasFitted ||= fitted.length > 0;
      remedies.push(...fitted);
    } else if (!declared.isFallback || !hasFitted) {
      remedies.push(fillIn(declared, valuesOf(situation), ids));
    }
  }
  return remedies;
}

function valuesOf({ cluster, ref, blockers, named, machines }: Situation): Values {
  const [machine] = [...named, ...machines];
  const isStaged = [StagedUpgrade, StagedUpgradeConfig].some(({ type }) => type === ref.type);
  return {
    cluster,
    machine: machine?.id ?? (ref.type === JoinRefusal.type ? ref.id : undefined),
    name: machine && namesOf(machine),
    upgrade: isStaged ? ref.id : undefined,
    configpatch: blockers.find(({ type }) => type === ConfigPatch.type)?.id,
  };
}
