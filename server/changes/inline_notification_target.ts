// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts a target with inline credentials, as the service and release 0.2.0 have it. @module */

import { create } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { printDuration } from "../../lib/lang/duration.ts";
import {
  type NotificationSettings,
  NotificationTargetConfigSchema,
} from "../../proto/gen/batuta/notification_pb.ts";
import { originOf } from "../../resources/config/credentials.ts";

/** The spec for settings and credentials, and the values of the secrets that it names. */
export function configOf(name: string, settings: NotificationSettings, { url = "", secret = "" }) {
  const { $typeName: _, delaySeconds, ...shared } = settings;
  const origin = URL.parse(url)?.host ? originOf(url) : "";
  const spec = create(NotificationTargetConfigSchema, {
    ...shared,
    delay: delaySeconds === undefined ? "" : printDuration(delaySeconds),
    url: origin,
    urlSecret: url && `${generatedPrefixOf(name)}url`,
    tokenSecret: secret && `${generatedPrefixOf(name)}token`,
  });
  const secrets = new Map([[spec.urlSecret, url], [spec.tokenSecret, secret]]);
  secrets.delete("");
  return { spec, secrets };
}

/** Starts the names of the secrets that are created and deleted with a target. */
export function generatedPrefixOf(target: string): string {
  const digest = createHash("sha256").update(target).digest("hex").slice(0, 16);
  // The name of a secret has at most 63 characters.
  return `notification.${target.length > 40 ? digest : target}.`;
}
