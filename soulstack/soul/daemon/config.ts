// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines and validates the agent's configuration file, `soul.yml`. Durations are parsed into
 * milliseconds.
 *
 * @module
 */

import { readConfigText } from "../../../lib/lang/config/read.ts";
import {
  key,
  list,
  optionalKey,
  requiredKey,
  section,
  type ValueOf,
} from "../../../lib/lang/config/schema.ts";
import {
  parseFlag,
  parseIntegerInRange,
  parseOneOf,
  parseText,
  parseTimeSpan,
} from "../../../lib/lang/config/values.ts";
import { parseSid, SID_FORM } from "../../destiny/modules/sid.ts";

function duration(fallback: string, doc: string) {
  return key({ syntax: "duration", doc, fallback, parse: parseTimeSpan(1, "above zero") });
}

function whole(fallback: number, least: number, most: number, doc: string) {
  return key({
    syntax: `${least} to ${most}`,
    doc,
    fallback,
    parse: parseIntegerInRange(least, most),
  });
}

function flag(doc: string) {
  return key({ syntax: "true or false", doc, fallback: true, parse: parseFlag });
}

function path(fallback: string, doc: string) {
  return key({ syntax: "path", doc, fallback, parse: parseText });
}

const ENDPOINT = section({
  host: requiredKey<string>({
    syntax: "name or address",
    doc: "The Keeper's host name or address, as listed in its certificate.",
    parse: (value) =>
      typeof value === "string" && /^(?:[\w.-]+|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i.test(value)
        ? { ok: value }
        : { rule: "must be a name or an address, without scheme, port and brackets" },
  }),
  event_stream_port: whole(9443, 1, 65535, "The port that `soul run` connects to."),
  bootstrap_port: whole(9442, 1, 65535, "The port that `soul init` connects to."),
  priority: whole(1, 0, 1000, "The lowest value is tried first, equal values in random order."),
});

export const SOUL_DOCUMENT = section({
  sid: optionalKey<string>({
    syntax: "domain name",
    doc: "The ID of this host; by default its fully qualified domain name.",
    parse(value) {
      const sid = typeof value === "string" ? parseSid(value) : undefined;
      return sid === undefined ? { rule: `must be ${SID_FORM}` } : { ok: sid };
    },
  }),
  paths: section({
    seed: path("/var/lib/soul-stack/seed", "The folder for the agent's certificate and key."),
    modules: optionalKey<string>({
      syntax: "absolute path",
      doc: "The folder for plug-ins from Git; for root by default `/var/lib/soul-stack/plugins`.",
      parse: (value) =>
        typeof value === "string" && value.startsWith("/")
          ? { ok: value }
          : { rule: "must be an absolute path" },
    }),
  }),
  keeper: section({
    endpoints: list(ENDPOINT),
    tls: section({ ca: path("/etc/soul/ca.pem", "The root CA of the Keepers' certificates.") }),
    retry: section({
      max_attempts: whole(2, 1, 100, "Attempts per endpoint before the next endpoint is tried."),
      backoff: section({
        initial: duration("1s", "The delay after all endpoints failed; it doubles each time."),
        max: duration("30s", "The maximum delay."),
        jitter: flag("Shortens the delay by up to half, at random."),
      }),
      handshake_timeout: duration("10s", "The timeout from connecting until the Keeper replies."),
    }),
    failback: section({
      enabled: flag("Returns to an endpoint of better priority."),
      interval: duration("1h", "How often endpoints of better priority are tried."),
      spray: duration("10m", "The maximum random offset of the interval."),
    }),
    max_apply_size_mb: whole(8, 8, 256, "The largest request, in Mi characters."),
  }),
  soulprint: section({
    refresh_interval: duration("5m", "How often the facts are reported to the Keeper."),
  }),
  logging: section({
    level: key({
      syntax: "debug, info, warn or error",
      doc: "The minimum level of log messages.",
      fallback: "info",
      parse: parseOneOf(["debug", "info", "warn", "error"]),
    }),
  }),
});

export type SoulConfig = ValueOf<typeof SOUL_DOCUMENT>;
export type Endpoint = ValueOf<typeof ENDPOINT>;

/** @throws CodedError `invalidArgument` that names every violation. */
export function parseSoulConfig(text: string): SoulConfig {
  return readConfigText(text, SOUL_DOCUMENT, ({ keeper }, _, report) => {
    if (keeper?.endpoints?.length === 0) {
      report({ path: "keeper.endpoints", value: undefined, rule: "needs at least one Keeper" });
    }
  });
}
