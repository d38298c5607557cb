// SPDX-License-Identifier: AGPL-3.0-or-later

/** Why a resource does not exist or is not deleted; found by `ctl explain`. @module */

import { defineReasons } from "../../lib/base/reason.ts";
import { step } from "./advice.ts";
import { NO_LOSS } from "./remedy.ts";

/** Reasons about any resource. */
export const ResourceReason = defineReasons({
  ResourceNotFound: {
    severity: "actionRequired",
    message: (resource: string) => `${resource} does not exist`,
    description: "The resource, or the resource that it is derived from, does not exist.",
    remedies: [step("Check the name, or create the resource.", NO_LOSS)],
  },
  ResourcePending: {
    severity: "progress",
    isSummary: true,
    message: (resource: string, verb: "created" | "deleted") => `${resource} is not ${verb} yet`,
    description: "A controller has not yet created or released the resource.",
  },
  ForeignFinalizer: {
    severity: "actionRequired",
    message: (finalizer: string) =>
      `the deletion waits for finalizer "${finalizer}", which belongs to another program`,
    description: "The resource has a finalizer that no controller of this server added.",
    remedies: [
      step("Start the program that added the finalizer, or remove the finalizer.", {
        loss: "protection",
        loses: "that program's cleanup, if you remove the finalizer",
      }),
    ],
  },
});
