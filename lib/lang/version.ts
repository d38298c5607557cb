// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses and compares version numbers, with or without a leading `v`. @module */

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

/** Whether both versions are valid and the first is lower. Prereleases count as their release. */
export function isLowerVersion(one: string, other: string): boolean {
  const [a, b] = [parseVersion(one), parseVersion(other)];
  if (a === undefined || b === undefined) return false;
  return (a.major - b.major || a.minor - b.minor || a.patch - b.patch) < 0;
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
