// SPDX-License-Identifier: AGPL-3.0-or-later

/** The services of extensions that wait for their ExtensionServiceConfig. @module */

import type { Boot } from "./boot.ts";
import { setService } from "./status.ts";

/** The extensions whose service has the dependency `configuration: true`, and their own name. */
const WAITING = ["cloudflared", "nut-client", "tailscale"];

/** Resolves when every such service runs. The boot waits for them, but no readiness condition does. */
export async function startExtensionServices(boot: Boot, extensions: readonly string[]) {
  const names = WAITING.filter((name) => extensions.some((each) => each.startsWith(`${name}:`)));
  await Promise.all(names.map(async (name) => {
    const isConfigured = (): boolean =>
      (boot.config?.documents ?? []).some(({ kind, value }) =>
        kind === "ExtensionServiceConfig" && value.name === name
      );
    setService(boot, `ext-${name}`, "Waiting", "Waiting for extension service config");
    await boot.core.changed.until(isConfigured, boot.signal);
    setService(boot, `ext-${name}`, "Running", `Started task ext-${name}`, { health: "unknown" });
  }));
}
