// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's check for stored selectors that would be refused as new ones. @module */

import { listCheckSelectors } from "../../../controllers/safety/evidence/check_syntax.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { findLiteralSyntax, parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import {
  findFilterSyntax,
  findShortName,
  labelsInUse,
} from "../../../resources/machine/class_selector.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { NotificationTarget } from "../../../resources/notifications/notifications.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { type Finding, findingOf } from "./finding.ts";

/** Its controller reports a selector that cannot be read. */
function isReadable(selector: string): boolean {
  try {
    return parseSelector(selector).terms.length > 0;
  } catch {
    return false;
  }
}

/** One finding for each such selector of a class, a notification target, a wave, a drain or a check. */
export function checkSelectors(state: StateView): Finding[] {
  const check = <T extends ResourceType>(
    type: T,
    selectorsOf: (resource: Resource<T>) => readonly string[],
    findProblem = (selector: string) => findLiteralSyntax(parseSelector(selector)),
  ): Finding[] =>
    listResources(state, type).flatMap((resource) =>
      selectorsOf(resource).flatMap((selector) => {
        const [kind, { id }] = [type.display.displayType, resource.metadata];
        const problem = isReadable(selector) && findProblem(selector);
        if (!problem) return [];
        const reason = DoctorReason.SelectorTakenLiterally(
          `${kind} ${id} has ${selector}, but ${problem}`,
        );
        return findingOf(reason, { commands: [ctl("edit", kind.toLowerCase(), id)] });
      })
    );
  const isInUse = labelsInUse(() => state.snapshot(MachineStatus).map(({ metadata }) => metadata));
  return [
    ...check(
      MachineClass,
      ({ spec }) => spec.matchLabels,
      (text) => findFilterSyntax(text, isInUse) ?? findShortName(parseSelector(text), isInUse),
    ),
    ...check(NotificationTarget, ({ spec }) => [spec.selector]),
    ...check(GitSource, ({ spec }) => spec.upgrades?.waves ?? []),
    ...[Cluster, MachineSet, MachineSetNode].flatMap((type) =>
      check(type, ({ metadata }) => [metadata.annotations[SETTINGS.drainPodSelector.key] ?? ""])
    ),
    ...check(
      Cluster,
      ({ metadata }) => listCheckSelectors(metadata.annotations[SETTINGS.healthChecks.key]),
    ),
  ];
}
