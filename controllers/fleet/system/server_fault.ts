// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the faults that the server finds in its own clock, names, certificates and network. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { defineCollector } from "../../../lib/cosi/collector.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { Observation } from "../../../lib/cosi/observation.ts";
import type { CallOptions } from "../../../lib/cosi/plan.ts";
import { ServerFault } from "../../../resources/system/server.ts";

/** The finding of one check. */
export interface Fault {
  readonly reason: Reason;
  /** The disconnected machines that it may keep from connecting. */
  readonly machines: string[];
  /** A machine that reboots may be unable to join again. */
  readonly blocksJoins?: boolean;
}

/** Streams the faults by their reason codes. */
export type ObserveFaults = (options: CallOptions) => AsyncIterable<Observation<Fault>>;

export function serverFaultController(
  { observeFaults }: { readonly observeFaults: ObserveFaults },
): Controller {
  return defineCollector({
    name: "system.ServerFaultController",
    output: ServerFault,
    observe: (options) => observeFaults(options),
    plan: ({ value: { reason, machines, blocksJoins = false } }: { value: Fault }) => ({
      kind: "write",
      spec: { message: reason.message, machines, blocksJoins },
      waiting: reason,
    }),
  });
}
