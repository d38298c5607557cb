// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and validates the annotations that make a cluster follow a release channel. @module */

import type { Metadata, Refuse } from "../../cosi/resource.ts";
import { parseDuration } from "../../lang/duration.ts";
import { parseVersion } from "../../lang/version.ts";
import { ANNOTATION_RELEASE_CHANNEL, ANNOTATION_RELEASE_DELAY } from "../labels.ts";

/** The channel that follows the newest patch release of the current minor versions. */
export const PATCH_CHANNEL = "patch";

/** The delay of a cluster that sets none. */
export const DEFAULT_RELEASE_DELAY = "7d";

/** The values that a delay accepts, for error messages. */
export const RELEASE_DELAY_SYNTAX = "a duration of at most a year, such as 36h or 7d";

const DAY_S = 86_400;

/** Parses a duration that may also be a number of days, and returns milliseconds. */
export function parseReleaseDelay(text: string): number | undefined {
  const seconds = parseDuration(text) ?? -1;
  return seconds >= 0 && seconds <= 366 * DAY_S ? seconds * 1000 : undefined;
}

/** The delay of a cluster's release channel in ms; `undefined` if the cluster follows no channel. */
export function releaseDelayOf({ annotations }: Pick<Metadata, "annotations">): number | undefined {
  if (annotations[ANNOTATION_RELEASE_CHANNEL] !== PATCH_CHANNEL) return undefined;
  return parseReleaseDelay(annotations[ANNOTATION_RELEASE_DELAY] ?? DEFAULT_RELEASE_DELAY);
}

/** Whether `candidate` is a later patch release than `version`, of the same minor version. */
export function isNewerPatch(candidate: string, version: string): boolean {
  const [next, now] = [parseVersion(candidate), parseVersion(version)];
  if (next === undefined || next.major !== now?.major || next.minor !== now.minor) return false;
  return next.patch > now.patch ||
    next.patch === now.patch && isPreRelease(version) && !isPreRelease(candidate);
}

/** Whether a version is an alpha, a beta or a release candidate. */
export function isPreRelease(version: string): boolean {
  return version.includes("-");
}

/** Refuses an unknown channel and an invalid delay. */
export function checkReleaseChannel(
  { metadata: { annotations } }: { readonly metadata: Pick<Metadata, "annotations"> },
  refuse: Refuse,
): void {
  const { [ANNOTATION_RELEASE_CHANNEL]: channel, [ANNOTATION_RELEASE_DELAY]: delay } = annotations;
  if (channel !== undefined && channel !== PATCH_CHANNEL) {
    const field = `metadata.annotations["${ANNOTATION_RELEASE_CHANNEL}"]`;
    refuse(
      field,
      `must be "${PATCH_CHANNEL}"; remove the annotation to follow no channel`,
      channel,
    );
  }
  if (delay !== undefined && parseReleaseDelay(delay) === undefined) {
    const field = `metadata.annotations["${ANNOTATION_RELEASE_DELAY}"]`;
    refuse(field, `must be ${RELEASE_DELAY_SYNTAX}`, delay);
  }
}
