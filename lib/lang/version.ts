// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and compares version numbers, with or without a leading `v`. @module */

import { compareNames } from "../base/words.ts";

/** Major and minor number of a version. */
export interface Release {
  readonly major: number;
  readonly minor: number;
}

/** The parts of a version that are compared. */
export interface Version extends Release {
  readonly patch: number;
}

/** Reads a semantic version, whose patch may be left out, or returns `undefined`. */
export function parseVersion(text: string): Version | undefined {
  const parts = /^v?(\d+)\.(\d+)(?:\.(\d+))?(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?$/.exec(text);
  if (parts === null) return undefined;
  return { major: Number(parts[1]), minor: Number(parts[2]), patch: Number(parts[3] ?? 0) };
}

/** Parses the major and minor number of a version, and ignores everything after the second dot. */
export function parseRelease(text: string): Release | undefined {
  const parts = /^v?(\d{1,4})\.(\d{1,3})(?:$|\.)/.exec(text);
  return parts === null ? undefined : { major: Number(parts[1]), minor: Number(parts[2]) };
}

const PRERELEASES = ["alpha", "beta", "rc"];

/**
 * The numbers by which versions are ordered. Any other suffix names a build of the release, such as
 * `-alt1` or `-3-gabc`, which Semantic Versioning would put before it.
 */
function rankOf(text: string): readonly number[] | undefined {
  const version = parseVersion(text);
  const [, stage = "", number = 0] = /^[^-+]*-(alpha|beta|rc)\.?(\d*)/.exec(text) ?? [];
  const stageRank = stage === "" ? PRERELEASES.length : PRERELEASES.indexOf(stage);
  return version && [version.major, version.minor, version.patch, stageRank, Number(number)];
}

function compareRanks(one: readonly number[], other: readonly number[]): number {
  return one.map((part, at) => part - (other[at] ?? 0)).find(Boolean) ?? 0;
}

/** Whether both versions are valid and the first is lower. A prerelease is below its release. */
export function isLowerVersion(one: string, other: string): boolean {
  const [a, b] = [rankOf(one), rankOf(other)];
  return a !== undefined && b !== undefined && compareRanks(a, b) < 0;
}

/** Sorts versions from the lowest: invalid ones first, and the builds of one release by name. */
export function compareVersions(one: string, other: string): number {
  return compareRanks(rankOf(one) ?? [-1], rankOf(other) ?? [-1]) || compareNames(one, other);
}

/** Whether a release came before another. */
export function isOlderRelease(one: Release, other: Release): boolean {
  return one.major < other.major || (one.major === other.major && one.minor < other.minor);
}

/** The minor number of a Talos version such as `v1.12.10`; -1 unless the major number is 1. */
export function talosMinor(version: string): number {
  const release = parseRelease(version);
  return release?.major === 1 ? release.minor : -1;
}

/** The version in an image tag, without `v` and without a kubelet variant suffix. */
export function versionOfImage(image: string): string | undefined {
  return /:v?(\d+\.\d+\.\d+(?:-(?:alpha|beta|rc)\.\d+)?)[^:/@]*(?:@|$)/.exec(image)?.[1];
}
