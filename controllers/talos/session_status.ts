// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows how the sessions with the machines fare. @module */

import { defineCollector } from "../../cosi/collector.ts";
import type { Observation } from "../../cosi/observation.ts";
import type { Controller } from "../../cosi/controller.ts";
import { one } from "../../cosi/inputs.ts";
import type { CallOptions, Plan } from "../../cosi/plan.ts";
import { ANNOTATION_SESSION_BOOT, LABEL_CLUSTER } from "../../resources/labels.ts";
import { TalosSession } from "../../resources/talos/talos_session.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session_status.ts";

/** What is known of one session. */
export interface SessionHealth {
  /** The boot of the machine that the session is with, as its WireGuard key. */
  readonly boot: string;
  readonly connected: boolean;
  /** The machine proved that it belongs to its cluster; false for one in maintenance. */
  readonly isAuthenticated: boolean;
  /** Why the last attempt ended; empty while connected. */
  readonly lastError: string;
  /** The machine refused the credentials. */
  readonly credentialsRefused: boolean;
  /** As Go calls it, for example `amd64`; empty before the machine has told. */
  readonly architecture: string;
}

/** Tells of all sessions as they change. */
export interface SessionHealthPort {
  observe(options: CallOptions): AsyncIterable<Observation<SessionHealth>>;
}

/** Creates the controller. */
export function talosSessionStatusController(
  { sessions }: { readonly sessions: SessionHealthPort },
): Controller {
  return defineCollector({
    name: "talos.SessionStatusController",
    inputs: { session: one(TalosSession) },
    output: TalosSessionStatus,
    observe: (options) => sessions.observe(options),
    plan: (
      { value: { boot, isAuthenticated, ...spec } },
      { session },
    ): Plan<typeof TalosSessionStatus> => ({
      kind: "write",
      spec,
      annotations: { [ANNOTATION_SESSION_BOOT]: boot },
      labels: isAuthenticated && session?.spec.cluster
        ? { [LABEL_CLUSTER]: session.spec.cluster }
        : {},
    }),
  });
}
