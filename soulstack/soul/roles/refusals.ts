// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether a running role may do what it asks for. @module */

import {
  CONTROL_NODE,
  describeDelegation,
  findActionRefusal,
} from "../../destiny/modules/ansible_actions.ts";
import { findDifference, stagesFiles } from "../../destiny/modules/ansible_differences.ts";
import type { RolePlay } from "../../destiny/modules/ansible_role.ts";
import type { RoleEvent } from "./events.ts";

export class Refusals {
  /** The first difference. It ends the role, even if the role ignores or rescues the error. */
  difference: string | undefined;
  #hasStaged = false;

  constructor(
    readonly play: Pick<RolePlay, "sid" | "circumstances">,
    readonly accepted: readonly string[],
  ) {}

  find(event: RoleEvent & { kind: "start" | "use" }): string | undefined {
    const { play: { sid, circumstances }, accepted } = this;
    if (event.kind === "start") {
      const { use: { action, delegate }, params } = event;
      if (delegate && ![sid, ...CONTROL_NODE].includes(delegate)) {
        return describeDelegation(delegate);
      }
      const refusal = findActionRefusal(action, params);
      if (refusal) return refusal;
    }
    this.#hasStaged ||= stagesFiles(event.use);
    return this.difference ??= findDifference(event.use, circumstances, accepted, this.#hasStaged);
  }
}
