// SPDX-License-Identifier: AGPL-3.0-or-later

/** Locates the state for commands that open it without a server. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { StoreTarget } from "../../lib/cosi/store/stopped.ts";
import type { Config } from "./parse_config.ts";

/** @param doing Completes "Cannot" in the error for a state in memory. */
export function storeTargetOf(
  { kind, sqlite, etcd, kv }: Config["state"],
  doing: string,
): StoreTarget {
  switch (kind) {
    case "sqlite":
      return { kind, path: sqlite.path };
    case "kv":
      return { kind, path: kv.path === "" ? undefined : kv.path };
    case "etcd":
      if (etcd.child.dataDirectory !== undefined) {
        const { dataDirectory, binary } = etcd.child;
        return { kind: "etcd child", dataDirectory, binary, prefix: etcd.prefix };
      }
      return {
        kind,
        endpoints: etcd.endpoints,
        prefix: etcd.prefix,
        tls: {
          ca: etcd.certificateAuthority,
          cert: etcd.certificate,
          key: etcd.key,
        },
      };
    case "memory":
      throw new CodedError(
        "invalidArgument",
        `Cannot ${doing}: state.kind is "memory", which stores nothing on disk`,
      );
  }
}
