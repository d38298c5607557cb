// SPDX-License-Identifier: AGPL-3.0-or-later

/** The string formats, such as `ipv4` or `semver`, that an input field can require. @module */

import { isIPv4, isIPv6 } from "node:net";
import { isDnsLabel } from "../../../lib/lang/dns_label.ts";
import { parsePrefix } from "../../../lib/lang/ip.ts";
import { parseDurationMs } from "../modules/forms.ts";

const NUMBER = "(?:0|[1-9]\\d*)";
const STAGE = `(?:${NUMBER}|\\d*[a-z-][a-z\\d-]*)`;
const SEMVER = new RegExp(
  `^${NUMBER}(?:\\.${NUMBER}){2}(?:-${STAGE}(?:\\.${STAGE})*)?(?:\\+[a-z\\d-]+(?:\\.[a-z\\d-]+)*)?$`,
  "i",
);

function isLabel(text: string): boolean {
  return isDnsLabel(text.replace(/[A-Z]/g, "a"));
}

function isDomain(text: string): boolean {
  const name = text.replace(/\.$/, "");
  return name.length <= 253 && name.includes(".") && name.split(".").every(isLabel) &&
    !/\.\d+$/.test(name);
}

/** The formats by name, each with a validator and an example for error messages. */
export const FORMATS: ReadonlyMap<string, { example: string; test: (text: string) => boolean }> =
  new Map(Object.entries({
    hostname: { example: "web-1", test: isLabel },
    fqdn: { example: "web-1.example.org", test: isDomain },
    ipv4: { example: "192.0.2.1", test: isIPv4 },
    ipv6: { example: "2001:db8::1", test: isIPv6 },
    cidr: { example: "192.0.2.0/24", test: (text: string) => parsePrefix(text) !== undefined },
    email: {
      example: "ops@example.org",
      test: (text: string) => isDomain(/^[^\s@<>,;]{1,64}@(.*)$/.exec(text)?.[1] ?? ""),
    },
    uri: {
      example: "https://example.org/path",
      test: (text: string) => !/\s/.test(text) && URL.canParse(text),
    },
    uuid: {
      example: "123e4567-e89b-12d3-a456-426614174000",
      test: (text: string) => /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text),
    },
    semver: { example: "1.2.3", test: (text: string) => text.length <= 256 && SEMVER.test(text) },
    duration: { example: "1h30m", test: (text: string) => parseDurationMs(text) !== undefined },
  }));
