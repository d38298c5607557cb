// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the history of changes and events, which has the same retention as the audit log. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { Decompress } from "../../resources/yaml_spec.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import { createPolicy, type PolicyOptions } from "../api/policy.ts";
import { ChangeHistory } from "../changes/history/change_history.ts";
import { machineOfChange } from "../changes/events/change_text.ts";
import { EventRecorder } from "../changes/events/recorder.ts";
import { EventPages } from "../changes/history/event_pages.ts";
import { withRecording } from "../changes/history/recording.ts";
import { createHistoryService } from "../services/history/service.ts";
import { knownTokens } from "../join/known_tokens.ts";
import { withBackupChecks } from "../services/backups/write_checks.ts";
import { archivesOf } from "./backups.ts";
import type { Context } from "./context.ts";
import { sharedFleet } from "./fleet.ts";
import type { MachineChannel } from "./machine_channel.ts";
import { scanOf } from "./notifications.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";
import { withMembershipRemoval } from "../orphans/cleanup.ts";

const SAVE_EVERY_MS = 2_000;

/** Returns the history service, and the access policy that records changes for it. */
export function startHistory(
  context: Context,
  parts: PolicyOptions & {
    readonly state: StateCore;
    readonly logs: MachineChannel["logs"];
    readonly decompress: Decompress;
  },
): {
  readonly policy: AccessPolicy;
  readonly history: Service;
  readonly book: ChangeHistory | undefined;
  readonly events: EventPages;
} {
  const findArchive = archivesOf(context.config);
  const policy = withMembershipRemoval(
    withBackupChecks(createPolicy(parts), { ...parts, findArchive }),
    parts.state,
  );
  const book = openChangeHistory(context, parts.state);
  const events = new EventPages(
    deferring(parts.state),
    context.clock,
    context.config.audit.retention,
  );
  const announce = (cluster: string, machine: string): void => {
    if (cluster !== "") context.announcements.announce(`cluster-events/${cluster}`);
    if (machine !== "") context.announcements.announce(`events/${machine}`);
  };
  events.onAdd = ({ cluster, machine }) => announce(cluster, machine);
  if (book) book.onAdd = (change) => announce(change.cluster, machineOfChange(change));
  const secretsOf = (machine: string) => knownTokens(parts.state, machine);
  return {
    policy: book === undefined ? policy : withRecording(policy, { ...parts, book }),
    history: createHistoryService({ ...parts, book, events, secretsOf }),
    book,
    events,
  };
}

/** Records events from before the controllers' first write until after their last. */
export function startEvents(
  context: Context,
  state: StateCore,
  pages: EventPages,
  isResynced: () => boolean,
): void {
  const { clock, log, cleanup } = context;
  cleanup.use(
    new EventRecorder({
      state,
      pages,
      clock,
      log,
      fleet: sharedFleet(context, state),
      scan: scanOf(context, state),
      isResynced,
      secretsOf: (machine) => knownTokens(state, machine),
    }),
  );
}

/**
 * Opens the change history. If auditing is disabled, returns `undefined` and deletes the stored
 * history.
 */
function openChangeHistory(
  { config, signal, log, cleanup, clock }: Context,
  state: StateCore,
): ChangeHistory | undefined {
  const { enabled, retention } = config.audit;
  const book = new ChangeHistory(deferring(state), clock, enabled ? retention : 0);
  const keep = async (): Promise<void> => {
    while (!signal.aborted) {
      await clock.sleep(SAVE_EVERY_MS, signal);
      await book.save().catch((error) =>
        log.warn("failed to store the history of resource changes", { error })
      );
    }
  };
  const keeping = keep();
  cleanup.defer(() => keeping);
  return enabled ? book : undefined;
}
