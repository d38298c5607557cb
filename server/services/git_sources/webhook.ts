// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The webhook with which a git host starts a sync. The payload is never parsed: a sync always
 * fetches the source's own ref, so a replayed request can only cause an early poll.
 *
 * @module
 */

import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { systemClock } from "../../../lib/base/clock.ts";
import type { SyncRequests } from "../../../controllers/fleet/git_sources/sync_requests.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { credentialId } from "../../../resources/config/credentials.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import type { HttpRequest, HttpRoutes } from "../../../lib/rpc/http1/routes.ts";
import { headerOf } from "../../api/browsers.ts";
import { textReply } from "../../api/http.ts";

/** The start of each webhook's path, which ends with the source's name. */
export const WEBHOOK_PATH = "/webhooks/git/";

/** Git hosts list a push's commits and changed files in the payload. */
const MAX_BODY_BYTES = 512 * 1024;

/** The requests within this time share one sync, so that replayed requests cause little work. */
const DELAY_MS = 1_000;

/** Compares in constant time. Hashing first hides the length too. */
function isEqual(given: string | undefined, expected: string): boolean {
  const digest = (text: string) => createHash("sha256").update(text).digest();
  return given !== undefined && timingSafeEqual(digest(given), digest(expected));
}

function isSigned(request: HttpRequest, secret: string): boolean {
  const signature = createHmac("sha256", secret).update(request.body).digest("hex");
  return [
    isEqual(headerOf(request, "x-hub-signature-256"), `sha256=${signature}`),
    isEqual(headerOf(request, "x-gitea-signature"), signature),
    isEqual(headerOf(request, "x-gitlab-token"), secret),
  ].includes(true);
}

/** Creates the route. Its reply does not reveal whether a source exists. */
export function webhookRoutes(
  state: StateView,
  requests: SyncRequests,
  signal: AbortSignal,
): HttpRoutes {
  const delayed = new Set<string>();
  const handle = (request: HttpRequest) => {
    const [path = ""] = request.path.split("?");
    const name = path.startsWith(WEBHOOK_PATH) ? path.slice(WEBHOOK_PATH.length) : "";
    const { url = "", webhookSecret = "" } = peekResource(state, GitSource, name)?.spec ?? {};
    const secret =
      peekResource(state, ConfigSecret, credentialId(url, webhookSecret))?.spec.value ?? "";
    if (!isSigned(request, secret) || secret === "") {
      return textReply(401, [
        "Cannot start a sync: the signature is wrong, or there is no such git source with a webhook",
      ]);
    }
    if (!delayed.has(name)) {
      delayed.add(name);
      void systemClock.sleep(DELAY_MS, signal).then(() =>
        delayed.delete(name) && requests.wake?.(name)
      );
    }
    return textReply(200, ["ok"]);
  };
  return { "POST /webhooks/*": Object.assign(handle, { maxBodyBytes: MAX_BODY_BYTES }) };
}
