// SPDX-License-Identifier: AGPL-3.0-or-later

/** The services that only the CLI calls: resources, views, the history, secrets, and those of a fleet. @module */

import { createScan, type Scan } from "../../../controllers/fleet/alerts/scan.ts";
import type { SyncRequests } from "../../../controllers/fleet/git_sources/sync_requests.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { createStateService } from "../../../lib/cosi/remote/service.ts";
import type { Service } from "../../../lib/rpc/grpc/service.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { withDeletionProtection } from "../../../server/changes/unplanned_removals.ts";
import { createRemovals } from "../../../server/api/removals.ts";
import { createYamlSpecOf } from "../../../server/api/yaml.ts";
import type { ChangeHistory } from "../../../server/changes/history/change_history.ts";
import type { EventPages } from "../../../server/changes/history/event_pages.ts";
import { readableChanges } from "../../../server/changes/history/readable.ts";
import { parseConfig } from "../../../server/config/parse_config.ts";
import { createGitSourceService } from "../../../server/services/git_sources/service.ts";
import { createHistoryService } from "../../../server/services/history/service.ts";
import { createNotificationService } from "../../../server/services/notifications/service.ts";
import {
  createSecretService,
  type SecretServiceOptions,
} from "../../../server/services/secrets/service.ts";
import { createStagedUpgradeService } from "../../../server/services/staged_upgrades/service.ts";
import { Announcements } from "../../../server/view/announcement_feed.ts";
import { readOpenProblems } from "../../../server/view/explain/open_problems.ts";
import { shareFleet } from "../../../server/view/fleet/table.ts";
import { createListService } from "../../../server/view/lists/service.ts";
import { createNameService } from "../../../server/view/names/service.ts";
import { createViewService, type ViewOptions } from "../../../server/view/service.ts";

/** The parts of one server process. */
export interface ServiceParts extends
  Pick<
    ViewOptions,
    "authorizer" | "clock" | "decompressor" | "policy" | "runtime" | "signal" | "state"
  > {
  readonly book: ChangeHistory;
  readonly events: EventPages;
  readonly changes: ChangePort;
  readonly changeSets: SecretServiceOptions["changeSets"];
  readonly requests: SyncRequests;
}

/** How long the history keeps a change. No run takes longer. */
export const RETENTION_MS = 24 * 3_600_000;

/** The configuration file, which only `doctor` reads. */
const CONFIG = JSON.stringify({
  machineApiAdvertisedUrl: "grpc://server.example:8090",
  wireguard: { advertisedEndpoint: "server.example:50180" },
  state: { sqlite: { path: "/state.sqlite" }, key: { env: "KEY" } },
});

/** Stands in for a part that the simulated server lacks, and throws when it is used. */
function absent<T extends object>(name: string): T {
  return new Proxy({} as T, {
    get() {
      throw new TypeError(`The simulated server has no ${name}`);
    },
  });
}

/** The scan of a server's state for events, without certificates that could expire. */
export function scanOf(parts: Pick<ServiceParts, "clock" | "signal" | "state">): Scan {
  const fleet = shareFleet(parts);
  const problems = () => readOpenProblems({ ...parts, fleet });
  return createScan({ ...parts, fleet: () => fleet({}), problems, expiries: () => [] });
}

/** Creates the services. */
export function createCliServices(parts: ServiceParts): Service[] {
  const { state, policy, clock, decompressor: { decompress } } = parts;
  const yamlSpecOf = createYamlSpecOf(CATALOGUE, decompress);
  const fleet = shareFleet(parts);
  return [
    createNameService(parts),
    createListService({ ...parts, fleet, yamlSpecOf }),
    createStateService(state, {
      policy: withDeletionProtection(policy, state, clock),
      yamlSpecOf,
      removalOf: createRemovals(state),
    }),
    createHistoryService({
      ...parts,
      decompress,
      logs: absent("logs"),
      secretsOf: () => [],
    }),
    createStagedUpgradeService(parts),
    createSecretService(parts),
    createNotificationService({ ...parts, scan: scanOf(parts) }),
    createGitSourceService({ ...parts, url: "https://server.example" }),
    createViewService({
      ...parts,
      yamlSpecOf,
      readableChanges,
      log: silentLogger,
      fleet,
      announcements: new Announcements(),
      doctor: {
        config: parseConfig(CONFIG),
        configPath: undefined,
        expiries: () => [],
        listerOf: () => Promise.resolve(() => Promise.resolve([])),
      },
      logs: absent("logs"),
      usage: absent("usage samples"),
    }),
  ];
}
