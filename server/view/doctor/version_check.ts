// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a cluster's versions are supported, and finds the shortest upgrade that makes them
 * so. The server knows no end-of-life dates, so it counts back from the newest release on offer.
 *
 * @module
 */

import { sh } from "../../../lib/base/shell.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { parseRelease, talosMinor } from "../../../lib/lang/version.ts";
import { isPreRelease } from "../../../resources/release/channel.ts";
import { talosOf, whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import { newestFirst } from "../../../resources/talos/default_versions.ts";
import type { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import {
  findUpgradePath,
  isSameVersions,
  targetFor,
  type Versions,
} from "../../../resources/talos/upgrade_path.ts";

type Offer = Resource<typeof OfferedTalosVersion>;

/** What is wrong with a pair of versions. */
export interface VersionVerdict {
  readonly problems: readonly string[];
  readonly isIncompatible: boolean;
  /** The versions after each upgrade; absent if no supported pair can be reached. */
  readonly path: readonly Versions[] | undefined;
}

/** How many of the newest minor versions count as supported. */
const SUPPORTED_MINORS = { talos: 2, kubernetes: 3 };

function kubernetesMinor(version: string): number {
  return parseRelease(version)?.minor ?? -1;
}

/** The newest release of each minor version, the oldest minor version first. */
function newestPatches(versions: readonly string[], minorOf: (version: string) => number) {
  const releases = newestFirst(versions.filter((version) => !isPreRelease(version)));
  return [...Map.groupBy(releases, minorOf).values()].flatMap((all) => all.slice(0, 1)).reverse();
}

/** Creates the check. It judges each pair of versions once. */
export function createVersionCheck(offers: readonly Offer[]): (from: Versions) => VersionVerdict {
  const byId = new Map(offers.map((offer) => [offer.metadata.id, offer]));
  const insideOf = (version: string): string => {
    const offer = byId.get(version);
    return offer ? talosOf(offer) : version;
  };
  const minorOf = (version: string): number => talosMinor(insideOf(version));
  const current = offers.filter(({ spec }) => !spec.deprecated);
  const offered = new Set(offers.flatMap(({ spec }) => spec.compatibleKubernetesVersions));
  const talos = newestPatches(current.map(({ metadata }) => metadata.id), minorOf);
  const kubernetes = newestPatches([...offered], kubernetesMinor);
  const [newestTalos = "", newestKubernetes = ""] = [talos.at(-1), kubernetes.at(-1)];
  const whyIncompatible = ({ talosVersion, kubernetesVersion }: Versions) =>
    whyNoKubernetesOn(insideOf(talosVersion), kubernetesVersion);
  const problemsOf = (versions: Versions): string[] => {
    const { talosVersion: os, kubernetesVersion: api } = versions;
    const talosLag = minorOf(os) < 0 ? 0 : minorOf(newestTalos) - minorOf(os);
    const lag = kubernetesMinor(newestKubernetes) - kubernetesMinor(api);
    return [
      whyIncompatible(versions),
      !byId.has(os) && `Talos ${os} is not offered`,
      byId.get(os)?.spec.deprecated && `Talos ${os} is deprecated`,
      talosLag >= SUPPORTED_MINORS.talos &&
      `Talos ${os} is ${talosLag} minor versions behind ${newestTalos}`,
      !offered.has(api) && `Kubernetes ${api} is not offered`,
      lag >= SUPPORTED_MINORS.kubernetes &&
      `Kubernetes ${api} is ${lag} minor versions behind ${newestKubernetes}`,
    ].filter((problem) => typeof problem === "string");
  };
  const pathOf = (from: Versions): Versions[] | undefined => {
    for (const talosVersion of [from.talosVersion, ...talos]) {
      for (const kubernetesVersion of [from.kubernetesVersion, ...kubernetes]) {
        const to = { talosVersion, kubernetesVersion };
        if (problemsOf(to).length > 0 || !isSameVersions(targetFor(offers, from, to), to)) continue;
        const path = findUpgradePath(offers, from, to);
        if (path !== undefined) return path;
      }
    }
  };
  const known = new Map<string, VersionVerdict>();
  return (from) => {
    const key = `${from.talosVersion} ${from.kubernetesVersion}`;
    const verdict = known.get(key) ?? {
      problems: problemsOf(from),
      isIncompatible: whyIncompatible(from) !== undefined,
      path: pathOf(from),
    };
    known.set(key, verdict);
    return verdict;
  };
}

/** One command for each step of a path. */
export function upgradeCommands(
  cluster: string,
  from: Versions,
  path: readonly Versions[],
): string[] {
  return path.map(({ talosVersion, kubernetesVersion }, at) => {
    const before = path[at - 1] ?? from;
    return sh`batuta ctl cluster upgrade ${cluster}` +
      (talosVersion === before.talosVersion ? "" : sh` --talos ${talosVersion}`) +
      (kubernetesVersion === before.kubernetesVersion
        ? ""
        : sh` --kubernetes ${kubernetesVersion}`);
  });
}
