// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `state` section of the server configuration. @module */

import { key, list, optionalKey, requiredKey, section } from "../../lib/lang/config/schema.ts";
import {
  parseAnyText,
  parseDatabasePath,
  parseOneOf,
  parseText,
  parseTimeSpan,
  parseWebUrl,
} from "../../lib/lang/config/values.ts";
import { keyPlace, optionalText } from "./keys.ts";

/** The source of a state encryption key. */
const KEY_SOURCE = {
  env: keyPlace("name", "Environment variable with the state key: 32 bytes in base64."),
  credential: keyPlace(
    "name",
    "systemd credential with the state key, as an alternative to `env`.",
  ),
  file: keyPlace("path", "File with the state key, as an alternative to `env`."),
};

/** The database and its encryption key. */
export const STATE = section({
  kind: key({
    syntax: "sqlite, etcd, kv, memory",
    fallback: "sqlite",
    doc:
      "Database for the server's resources. Use `etcd` for high availability. `memory` is not persistent.",
    parse: parseOneOf(["sqlite", "etcd", "kv", "memory"], ["boltdb"]),
  }),
  sqlite: section({
    path: key({
      syntax: "path",
      fallback: "/var/lib/batuta/state.sqlite",
      doc: "State file, for kind `sqlite`.",
      parse: parseDatabasePath,
    }),
  }),
  boltdb: section({
    path: optionalKey({
      syntax: "path",
      doc:
        "Replaces `sqlite.path` for kind `boltdb`, an alias of `sqlite`. Bolt files are not read.",
      parse: parseDatabasePath,
    }),
  }),
  etcd: section({
    endpoints: list(requiredKey({
      syntax: "http(s)://host:port",
      doc: "Client addresses of the etcd members, for kind `etcd`.",
      parse: parseWebUrl,
    })),
    child: section({
      dataDirectory: optionalText(
        "path",
        "Data directory of an etcd that the server runs as a child process, instead of " +
          "`endpoints`. It is created if necessary, and is private to the server's user.",
      ),
      binary: optionalText(
        "path",
        "Executable of the child etcd, version 3.4 or newer. Default: `etcd`.",
      ),
    }),
    prefix: key({
      syntax: "text",
      fallback: "/cosi",
      doc: "Prefix of all keys in etcd.",
      parse: parseText,
    }),
    serverName: optionalText(
      "text",
      "Name that a server shares with its standbys. A server with another name refuses the prefix.",
    ),
    leaseTtl: key({
      syntax: "duration",
      fallback: "5s",
      doc: "How long the active server may be unresponsive before a standby takes over.",
      parse: parseTimeSpan(5_000, "at least 5s"),
    }),
    compactionInterval: key({
      syntax: "duration",
      fallback: "5m",
      doc:
        "How often the active server compacts the external etcd that stores its state, including other programs' keys; `0s`: never.",
      parse: parseTimeSpan(0, 'or "0s"'),
    }),
    certificateAuthority: optionalText("path", "CA bundle that verifies etcd's certificate."),
    certificate: optionalText("path", "PEM file with the client certificate. Requires `key`."),
    key: keyPlace("path", "PEM file with the client's private key. Requires `certificate`."),
  }),
  kv: section({
    path: key({
      syntax: "path",
      fallback: "",
      doc: "State file, for kind `kv`. If empty, Deno chooses the location.",
      parse: parseAnyText,
    }),
  }),
  key: section({
    ...KEY_SOURCE,
    previous: list(section(KEY_SOURCE)),
  }),
}, { bolt: "sqlite" });
