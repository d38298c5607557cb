// SPDX-License-Identifier: AGPL-3.0-or-later

/** The health checks are one setting, so a new value replaces them all. @module */

import { sh } from "../../../lib/base/shell.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { type HealthChecks, listHealthChecks } from "./check_syntax.ts";

const ONLY_NAMES = /^[\w\s,;-]*$/;

/** Says how to add presets to the checks of an annotation, without losing one of those. */
export function adviseAddingPresets(
  cluster: string,
  text: string | undefined,
  presets: readonly string[],
): string {
  if (!ONLY_NAMES.test(text ?? "")) {
    return `add ${
      presets.join(" and ")
    } to the list in the annotation ${SETTINGS.healthChecks.key}`;
  }
  const names = [...listHealthChecks(text).map(({ name }) => name), ...presets].join(",");
  return `add the preset with "${sh`batuta ctl cluster set ${cluster}`} --health-checks ${names}"`;
}

/** The names of the checks that a new value drops. */
export function listRemovedChecks(
  before: HealthChecks | undefined,
  after: HealthChecks | undefined,
): string[] {
  const remaining = new Set(listHealthChecks(after).map(({ name }) => name));
  return listHealthChecks(before).map(({ name }) => name).filter((name) => !remaining.has(name));
}
