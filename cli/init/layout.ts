// SPDX-License-Identifier: AGPL-3.0-or-later

/** The paths of a server's configuration, keys and data. @module */

import { join, resolve } from "node:path";

const SYSTEM_DIRECTORY = "/etc/batuta";

/** The JSON Schema next to the configuration, which names it for editors. */
export const SCHEMA_FILE = "batuta.schema.json";

/** Absolute paths. */
export interface Layout {
  /** Whether these are the paths of the systemd unit, which passes the state key as a credential. */
  readonly isSystem: boolean;
  readonly directory: string;
  readonly config: string;
  readonly stateKey: string;
  readonly recoveryKey: string;
  readonly data: string;
  readonly backups: string;
}

/** Returns the paths inside a directory, or by default those of the Debian package. */
export function layoutOf(given = SYSTEM_DIRECTORY): Layout {
  const directory = resolve(given);
  const isSystem = directory === SYSTEM_DIRECTORY;
  const data = isSystem ? "/var/lib/batuta" : join(directory, "data");
  return {
    isSystem,
    directory,
    config: join(directory, "batuta.yaml"),
    stateKey: join(directory, "state-key"),
    recoveryKey: join(directory, "recovery.key"),
    data,
    backups: join(data, "backups"),
  };
}
