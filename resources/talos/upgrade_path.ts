// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the sequence of Talos and Kubernetes versions by which a cluster reaches a distant target.
 *
 * Each step raises Talos, Kubernetes or both by at most one minor version, and ends at a pair of
 * versions that the server offers. On the way, the newest patch release of each minor is preferred.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { talosInside } from "../../lib/lang/distribution.ts";
import { compareVersions, parseRelease, talosMinor } from "../../lib/lang/version.ts";
import { talosOf, whyNoKubernetesOn } from "./compatibility.ts";
import type { OfferedTalosVersion } from "./talos_version.ts";

/** The versions of a cluster. */
export interface Versions {
  readonly talosVersion: string;
  readonly kubernetesVersion: string;
}

type Offer = Resource<typeof OfferedTalosVersion>;

/** How far one step raises a component. */
type Move = "stay" | "next" | "patch";

/** The moves of Talos and Kubernetes, best first. Both change only if no offer allows less. */
const MOVES: readonly (readonly [talos: Move, kubernetes: Move])[] = [
  ["next", "stay"],
  ["stay", "next"],
  ["next", "patch"],
  ["next", "next"],
  ["patch", "next"],
];

/** The versions of one component. */
interface Component {
  /** The offered versions, the preferred ones first. */
  readonly versions: readonly string[];
  readonly target: string;
  readonly minorOf: (version: string) => number;
}

/** Whether two pairs of versions are equal. */
export function isSameVersions(a: Versions, b: Versions): boolean {
  return a.talosVersion === b.talosVersion && a.kubernetesVersion === b.kubernetesVersion;
}

/** The version of Talos inside an image; if that is unknown, the image's own version. */
function talosIn(offers: readonly Offer[], version: string): string {
  const offer = offers.find(({ metadata }) => metadata.id === version);
  return offer === undefined ? talosInside(version) ?? version : talosOf(offer);
}

/** The target for one cluster: a version that is empty or older than the cluster's is not used. */
export function targetFor(offers: readonly Offer[], from: Versions, wanted: Versions): Versions {
  const [talos, kubernetes] = [wanted.talosVersion, wanted.kubernetesVersion];
  const [next, present] = [talosIn(offers, talos), talosIn(offers, from.talosVersion)];
  const order = talosMinor(present) >= 0 && compareVersions(next, present) ||
    compareVersions(talos, from.talosVersion);
  return {
    talosVersion: talos !== "" && order > 0 ? talos : from.talosVersion,
    kubernetesVersion: kubernetes !== "" && compareVersions(kubernetes, from.kubernetesVersion) > 0
      ? kubernetes
      : from.kubernetesVersion,
  };
}

function candidates({ versions, target, minorOf }: Component, from: string, move: Move): string[] {
  if (move === "stay") return [from];
  if (from === target) return [];
  const minor = minorOf(from) + Number(move === "next");
  if (minor >= minorOf(target)) return move === "next" ? [target] : [];
  return versions.filter((each) =>
    minorOf(each) === minor && !each.includes("-") &&
    (move === "next" || compareVersions(each, from) > 0)
  );
}

function componentsOf(offers: readonly Offer[], to: Versions): [Component, Component] {
  // Releases with their own numbers belong to another distribution than those named after Talos.
  const isNamedAfterTalos = talosIn(offers, to.talosVersion) === to.talosVersion;
  const talos = offers.filter((offer) =>
    (talosOf(offer) === offer.metadata.id) === isNamedAfterTalos
  )
    .sort((a, b) =>
      Number(a.spec.deprecated) - Number(b.spec.deprecated) ||
      compareVersions(b.metadata.id, a.metadata.id)
    );
  const inside = new Map(offers.map((offer) => [offer.metadata.id, talosOf(offer)]));
  const kubernetes = new Set(offers.flatMap(({ spec }) => spec.compatibleKubernetesVersions));
  return [{
    versions: talos.map(({ metadata }) => metadata.id),
    target: to.talosVersion,
    minorOf: (version) => talosMinor(inside.get(version) ?? talosIn([], version)),
  }, {
    versions: [...kubernetes].sort((a, b) => compareVersions(b, a)),
    target: to.kubernetesVersion,
    minorOf: (version) => parseRelease(version)?.minor ?? -1,
  }];
}

/**
 * The versions after each step from `from` to the newer `to`; `undefined` if the offers allow no
 * such sequence.
 */
export function findUpgradePath(
  offers: readonly Offer[],
  from: Versions,
  to: Versions,
): Versions[] | undefined {
  const [talos, kubernetes] = componentsOf(offers, to);
  const byId = new Map(offers.map((offer) => [offer.metadata.id, offer]));
  const visited = new Set<string>();
  function* stepsFrom(at: Versions): Generator<Versions> {
    for (const [talosMove, kubernetesMove] of MOVES) {
      for (const talosVersion of candidates(talos, at.talosVersion, talosMove)) {
        const offer = byId.get(talosVersion);
        // If both change, Talos is upgraded first, under the old Kubernetes.
        if (!offer || whyNoKubernetesOn(talosOf(offer), at.kubernetesVersion)) continue;
        for (
          const kubernetesVersion of candidates(kubernetes, at.kubernetesVersion, kubernetesMove)
        ) {
          if (!offer.spec.compatibleKubernetesVersions.includes(kubernetesVersion)) continue;
          yield { talosVersion, kubernetesVersion };
        }
      }
    }
  }
  const search = (at: Versions): Versions[] | undefined => {
    if (isSameVersions(at, to)) return [];
    const key = `${at.talosVersion} ${at.kubernetesVersion}`;
    if (visited.has(key)) return undefined;
    visited.add(key);
    for (const step of stepsFrom(at)) {
      const rest = search(step);
      if (rest !== undefined) return [step, ...rest];
    }
  };
  return search(from);
}

/** Why {@linkcode findUpgradePath} finds no path. */
export function whyNoUpgradePath(offers: readonly Offer[], from: Versions, to: Versions): string {
  const offer = offers.find(({ metadata }) => metadata.id === to.talosVersion);
  if (offer === undefined) return `Talos ${to.talosVersion} is no longer offered`;
  const supported = offer.spec.compatibleKubernetesVersions;
  if (!supported.includes(to.kubernetesVersion)) {
    return `Talos ${to.talosVersion} is offered with Kubernetes ${supported.join(", ")}, ` +
      `not ${to.kubernetesVersion}`;
  }
  const [talos, kubernetes] = componentsOf(offers, to);
  if (talos.minorOf(from.talosVersion) < 0) {
    return `the Talos version inside ${from.talosVersion} is unknown, because it is no longer offered`;
  }
  const missing = (name: string, { versions, target, minorOf }: Component, start: string) =>
    Array.from({ length: minorOf(target) - minorOf(start) - 1 }, (_, at) => minorOf(start) + 1 + at)
      .filter((minor) => !versions.some((each) => minorOf(each) === minor && !each.includes("-")))
      .map((minor) => `${name} 1.${minor}`);
  const gaps = [
    ...missing("Talos", talos, from.talosVersion),
    ...missing("Kubernetes", kubernetes, from.kubernetesVersion),
  ];
  return gaps.length > 0
    ? `the upgrade must pass through ${gaps.join(", ")}, which the server does not offer`
    : `no offered pairs of versions lead from Talos ${from.talosVersion} with Kubernetes ` +
      `${from.kubernetesVersion} to Talos ${to.talosVersion} with Kubernetes ${to.kubernetesVersion}`;
}
