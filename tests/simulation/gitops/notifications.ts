// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the controllers of notifications in the simulated server. @module */

import { Outbox } from "../../../controllers/fleet/notifications/outbox.ts";
import { releaseTarget } from "../../../server/services/notifications/service.ts";
import { scanOf } from "../server/services.ts";
import type { Fixture } from "../world/fixture.ts";

/** Restarts the server with them. The result gets each alert that a target receives, as JSON. */
export async function receiveNotifications(fixture: Fixture): Promise<string[]> {
  const { site } = fixture;
  const received: string[] = [];
  site.extraControllers = [...site.extraControllers, "notifications."];
  site.extraAdapters = ({ world: { state, clock }, signal }) => ({
    notifications: {
      clock,
      scan: scanOf({ state, clock, signal }),
      outboxOf: (target) => new Outbox(state, target),
      release: (target) => releaseTarget(state, target),
      isResynced: () => true,
      report() {},
      send(_target, { alerts }) {
        received.push(...alerts.map((alert) => JSON.stringify(alert)));
        return Promise.resolve(undefined);
      },
    },
  });
  await fixture.restartServer();
  return received;
}
