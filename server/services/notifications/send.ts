// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a message to any type of target, with a timeout, and removes credentials from errors. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, detailOf, formatError } from "../../../lib/base/errors.ts";
import { REDACTED } from "../../../lib/base/redact.ts";
import type { Send } from "../../../controllers/fleet/notifications/delivery.ts";
import { plainLine } from "../../../controllers/fleet/notifications/findings.ts";
import { originOf } from "../../../resources/config/credentials.ts";
import type { Target } from "../../../resources/notifications/settings.ts";
import type { Delivery } from "./delivery.ts";
import { post } from "./http.ts";
import { requestOf } from "./requests.ts";

/** Timeout of a notification's delivery. @limit Server */
const TIMEOUT_MS = 20_000;

/** Creates the function that sends. Messages link to the web interface at `serverUrl`. */
export function createSend(serverUrl: string, clock: Pick<Clock, "nowMs">): Send {
  return async (target, message, stop) => {
    const attempt = new AbortController();
    const abort = (): void => attempt.abort();
    const timer = setTimeout(abort, TIMEOUT_MS);
    stop.addEventListener("abort", abort);
    try {
      stop.throwIfAborted();
      const delivery = { ...target, message, serverUrl, nowMs: clock.nowMs() };
      const warning = await transmit(delivery, attempt.signal);
      return warning && withoutCredentials(warning, target);
    } catch (error) {
      const text = attempt.signal.aborted
        ? `no answer within ${TIMEOUT_MS / 1000}s`
        : withoutCredentials(formatError(error), target);
      const [isRejected, retryAfterMs] = ["isRejected", "retryAfterMs"].map((name) =>
        detailOf(error, name)
      );
      // The original error is not kept as the cause, because it can contain the URL.
      throw new CodedError("unavailable", `${originOf(target.credentials.url)}: ${text}`, {
        details: { isRejected, retryAfterMs },
      });
    } finally {
      clearTimeout(timer);
      stop.removeEventListener("abort", abort);
    }
  };
}

/** A server without an email target never loads the SMTP library. */
async function transmit(delivery: Delivery, signal: AbortSignal): Promise<string | undefined> {
  if (delivery.settings.type === "email") {
    return await (await import("./email.ts")).sendEmail(delivery, signal);
  }
  await post(requestOf(delivery), delivery.settings.ca, signal);
  return undefined;
}

function withoutCredentials(text: string, { credentials: { url, secret } }: Target): string {
  const { pathname, search, username, password } = new URL(url);
  // The runtime's errors quote the URL, and a target's answer may repeat any part of it.
  const parts = `${username}/${pathname}/${search}`.split(/[/?&=]/).filter(({ length }) =>
    length >= 8
  );
  const rest = text.replace(/(?: for url)? \(?https?:\/\/\S+?\)?(?=:?(?:\s|$))/g, "");
  return plainLine(
    [secret, password, ...parts].filter(Boolean)
      .reduce((all, part) => all.replaceAll(part, REDACTED), rest),
  );
}
