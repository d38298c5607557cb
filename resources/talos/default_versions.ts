// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses among the offered versions: the defaults of a new cluster, and the newest of a minor version. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { compareVersions } from "../../lib/lang/version.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { canInstall } from "../machine/can_install.ts";
import { talosOf } from "./compatibility.ts";
import { isUnknownTalos } from "./minors.ts";
import type { OfferedTalosVersion } from "./talos_version.ts";

/** Sorts versions. Pre-releases come last, so one is chosen only if there is nothing else. */
export function newestFirst(versions: readonly string[]): string[] {
  const isStable = (version: string): number => Number(!version.includes("-"));
  return versions.toSorted((a, b) => isStable(b) - isStable(a) || compareVersions(b, a));
}

/**
 * The offered version that most machines can install, and preferably run already, which needs no
 * upgrade. Empty if no version is offered.
 *
 * @param running The Talos version of each machine.
 */
export function defaultTalosVersion(
  offers: readonly Resource<typeof OfferedTalosVersion>[],
  running: readonly string[],
): string {
  const groups = [...Map.groupBy(running, (version) => version.replace(/^v/, ""))];
  const countIf = (test: (version: string) => boolean): number =>
    groups.reduce((sum, [version, { length }]) => test(version) ? sum + length : sum, 0);
  const scores = new Map(offers.map((offer) => [offer.metadata.id, {
    able: countIf((version) => canInstall(version, talosOf(offer))),
    same: countIf((version) => version === talosOf(offer)),
    current: Number(!offer.spec.deprecated),
    tested: Number(!isUnknownTalos(talosOf(offer))),
  }]));
  const by = (key: "able" | "same" | "current" | "tested", a: string, b: string): number =>
    (scores.get(b)?.[key] ?? 0) - (scores.get(a)?.[key] ?? 0);
  return newestFirst([...scores.keys()])
    .sort((a, b) =>
      by("able", a, b) || by("current", a, b) || by("same", a, b) || by("tested", a, b)
    )[0] ?? "";
}

/** Finds a version, or the newest patch release of a minor version such as `1.34`. */
export function matchVersion(
  name: string,
  word: string,
  offered: readonly string[],
  adviceOf = (_wanted: string) => "",
): string {
  const wanted = word.trim().replace(/^v/i, "");
  const found = offered.includes(wanted)
    ? wanted
    : newestFirst(offered).find((version) => wanted === "" || version.startsWith(`${wanted}.`));
  if (found !== undefined) return found;
  throw new CodedError(
    "failedPrecondition",
    `Cannot use ${name} ${wanted || "in any version"}: the server offers ${
      newestFirst(offered).slice(0, 20).join(", ") || "none; set talosVersions in its configuration"
    }${adviceOf(wanted)}`,
  );
}
