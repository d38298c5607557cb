// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `acme` section of the server configuration. @module */

import { key, optionalKey, type Parsed, section } from "../../lib/lang/config/schema.ts";
import {
  parseBind,
  parseFlag,
  parseOptionalSecret,
  parseText,
} from "../../lib/lang/config/values.ts";

function parseDirectoryUrl(value: unknown): Parsed<string> {
  const url = typeof value === "string" ? URL.parse(value) : null;
  return url?.protocol === "https:" && url.username === "" && url.password === ""
    ? { ok: url.href }
    : { rule: 'must be a URL that begins with "https://", without credentials' };
}

/** The section `acme`. */
export const ACME = section({
  enabled: key({
    syntax: "true, false",
    fallback: false,
    doc: "Orders and renews the TLS certificate with ACME, and accepts the CA's terms of service.",
    parse: parseFlag,
  }),
  email: optionalKey<string>({
    syntax: "address",
    doc: "Contact address of the ACME account.",
    parse: (value) =>
      typeof value === "string" && /^[^\s@,]+@[^\s@,]+$/.test(value.trim())
        ? { ok: value.trim() }
        : { rule: "must be one email address" },
  }),
  directoryUrl: key({
    syntax: "URL",
    fallback: "https://acme-v02.api.letsencrypt.org/directory",
    doc: "Directory of the ACME CA.",
    parse: parseDirectoryUrl,
  }),
  directoryCa: optionalKey({
    syntax: "path",
    doc: "CA bundle that verifies the HTTPS certificate of a private `directoryUrl`.",
    parse: parseText,
  }),
  externalAccount: section({
    keyId: optionalKey({
      syntax: "text",
      doc: "Key ID for a CA that requires external account binding. Requires `hmacKey`.",
      parse: parseText,
    }),
    hmacKey: key({
      syntax: "base64url",
      fallback: "",
      secret: true,
      doc: "HMAC key for external account binding.",
      parse: parseOptionalSecret,
    }),
  }),
  bindAddress: key({
    syntax: "host:port",
    fallback: "0.0.0.0:80",
    doc: "Listen address for `http-01` challenges. It is open only during an order.",
    parse: parseBind,
  }),
  kubernetesProxy: key({
    syntax: "true, false",
    fallback: true,
    doc:
      "Set `false` to keep the Kubernetes proxy on the built-in CA, which older kubeconfigs trust.",
    parse: parseFlag,
  }),
});
