// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the steps of a run share. @module */

import type { Display } from "./display.ts";
import type { Timing } from "./ending.ts";
import type { Engine } from "./engine.ts";
import type { Notes } from "./lease.ts";
import type { Marker } from "./marker.ts";
import type { Signer } from "./marks.ts";
import type { ApplyPlan } from "./plan.ts";

/** A run whose controllers have started. */
export interface Rollout extends Timing, Engine {
  readonly plan: ApplyPlan;
  readonly marker: Marker;
  readonly signer: Signer;
  readonly display: Display;
  /** The last run has not released the Lease, so it may have left probe pods and taints. */
  readonly followsDeadRun: boolean;
  /** How often the user has pressed Ctrl-C. */
  interrupts(): number;
  /** Changes the annotations of the Lease, if the run has it. Returns whether they are stored. */
  note(changes: Notes): Promise<boolean>;
}
