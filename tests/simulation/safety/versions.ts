// SPDX-License-Identifier: AGPL-3.0-or-later

/** The versions of Talos and Kubernetes that the user has asked for. @module */

import { isLowerVersion } from "../../../lib/lang/version.ts";
import { BAD_RELEASES } from "../world/versions.ts";

/** The Kubernetes versions that work. */
export const GOOD_KUBERNETES = ["1.34.1", "1.34.2", "1.35.1"] as const;

/** The Kubernetes versions that fail. */
export const BAD_KUBERNETES = [
  `1.34${BAD_RELEASES.scheduler}`,
  `1.35${BAD_RELEASES.kubelet}`,
  `1.35${BAD_RELEASES.missing}`,
] as const;

/** The history of one version in the cluster's spec, which commands, undos and staged upgrades write. */
export class WantedVersion {
  /** The versions from which the user has gone back to a lower or an earlier one. */
  readonly undone = new Set<string>();
  readonly #earlier = new Set<string>();
  readonly #goodOnes: readonly string[];
  readonly #read: () => string | undefined;
  #current: string;
  #lastGood: string;

  constructor(goodOnes: readonly [string, ...string[]], read: () => string | undefined) {
    this.#goodOnes = goodOnes;
    this.#read = read;
    this.#current = this.#lastGood = goodOnes[0];
  }

  get wanted(): string {
    const version = this.#read() ?? this.#current;
    if (version === this.#current) return version;
    this.#earlier.add(this.#current);
    for (const earlier of this.#earlier) {
      if (this.#earlier.has(version) || isLowerVersion(version, earlier)) this.undone.add(earlier);
    }
    if (this.works(version)) this.#lastGood = version;
    return this.#current = version;
  }

  get isBad(): boolean {
    return !this.works(this.wanted);
  }

  /** The wanted version if it works, and else the last one that did. */
  get lastGood(): string {
    return this.isBad ? this.#lastGood : this.wanted;
  }

  works(version: string): boolean {
    return this.#goodOnes.includes(version);
  }
}
