// SPDX-License-Identifier: AGPL-3.0-or-later

/** The choices that a user has made before a run starts. A test may fix any of them. @module */

import { RISKS } from "../../../server/config/risks_section.ts";
import type { Chance } from "../chance.ts";
import { OLDER_RELEASES, type TalosReleases } from "./versions.ts";

/** The setup of one run. */
export interface Profile {
  readonly controlPlanes: number;
  readonly workers: number;
  readonly talos: TalosReleases;
  readonly budget: number;
  readonly isStrict: boolean;
  /** The sets take their machines from a class. */
  readonly hasClass: boolean;
  /** A provider makes the workers. */
  readonly hasProvider: boolean;
  readonly hasAutoscaler: boolean;
  readonly hasGit: boolean;
  /** The policy for an only disk with an old operating system. */
  readonly oldSystems: "class consents" | "confirmed";
  readonly hasRepair: boolean;
  /** The workers have no limit of their own, and get their changes in waves. */
  readonly hasWaves: boolean;
  readonly hasWindows: boolean;
  readonly hasAutomaticDefragmentation: boolean;
  /** The workers have host entries for their control planes, and boot without the server. */
  readonly hasAddressList: boolean;
  /** The operation that follows when all others have ended. */
  readonly lastOperation: "none" | "etcd restore" | "deletion";
}

/** The `risks` of a server whose configuration has no such section. */
export const DEFAULT_POLICY = RISKS.read(undefined, "risks", () => {}) ?? {};

/** The share of the seeds that leave a protection at its default. */
export const DEFAULT_SHARE = 0.85;

/** The usual number of control planes, and of workers. */
export const SET_SIZE = 3;

/** Draws the choices that are not fixed. */
export function drawProfile(chance: Chance, fixed: Partial<Profile>): Profile {
  const hasClass = fixed.hasClass ?? chance.happens(0.65);
  const hasAutoscaler = hasClass && chance.happens(0.35);
  return {
    controlPlanes: chance.happens(0.15) ? 1 : SET_SIZE,
    workers: SET_SIZE,
    talos: OLDER_RELEASES,
    budget: chance.pick([1, 1, 1, 2]),
    isStrict: chance.happens(DEFAULT_SHARE),
    hasClass,
    hasProvider: hasClass && chance.happens(0.35),
    hasAutoscaler,
    hasGit: hasClass && !hasAutoscaler && chance.happens(0.4),
    oldSystems: chance.pick(["class consents", "confirmed"]),
    hasRepair: chance.happens(0.5),
    hasWaves: chance.happens(0.25),
    hasWindows: chance.happens(0.3),
    hasAutomaticDefragmentation: chance.happens(DEFAULT_SHARE),
    hasAddressList: chance.happens(DEFAULT_SHARE),
    lastOperation: chance.happens(0.15) ? chance.pick(["etcd restore", "deletion"]) : "none",
    ...fixed,
  };
}
