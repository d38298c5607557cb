// SPDX-License-Identifier: AGPL-3.0-or-later

/** The fields that audit events of git sources and notifications have had since 0.2.0. @module */

import { fromBinary } from "@bufbuild/protobuf";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import { originOf } from "../../resources/config/credentials.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../resources/notifications/notifications.ts";
import { settingsOf, urlOf } from "../../resources/notifications/settings.ts";

/** Returns the settings by their key in `event_data`. Throws if the spec is invalid. */
export function auditedSettingsOf({ metadata, protoSpec }: ResourceDraft): Record<string, object> {
  switch (metadata.type) {
    case GitSource.type: {
      const spec = fromBinary(GitSource.schema, protoSpec);
      const { url, ref, path, suspended, planners, allowDestructive: allow_destructive } = spec;
      const account = spec.runAs?.name ?? spec.account;
      return { git_source: { url, ref, path, account, allow_destructive, suspended, planners } };
    }
    case NotificationTarget.type: {
      const spec = fromBinary(NotificationTarget.schema, protoSpec);
      const { type, selector, severity, events, to, chat } = settingsOf(spec);
      const destination = originOf(urlOf(spec));
      return { notification: { type, destination, selector, severity, events, to, chat } };
    }
    case NotificationSilence.type: {
      const spec = fromBinary(NotificationSilence.schema, protoSpec);
      const { target, cluster, machine, events, comment } = spec;
      const seconds = parseDuration(spec.duration.trim());
      return { notification: { target, cluster, machine, events, comment, seconds } };
    }
    default:
      return {};
  }
}
