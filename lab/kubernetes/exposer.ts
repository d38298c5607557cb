// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Emulates the service exposer's pod: each exposed port answers an HTTP request with a description
 * of that request.
 *
 * @module
 */

import { SERVICES } from "../../adapters/kubernetes/observed.ts";
import type { Boot } from "../boot/boot.ts";
import { untilAny } from "../signal.ts";
import type { ClusterWorld } from "../world.ts";
import { serveHttp } from "./http.ts";
import { json } from "./messages.ts";

/** Listens on the tunnel while the emulated API has the exposer's DaemonSet. */
export async function runExposer(boot: Boot, { objects }: ClusterWorld): Promise<void> {
  const wanted = (): number[] =>
    !objects.all.has("DaemonSet/kube-system/batuta-service-exposer") ? [] : objects.list("Service")
      .flatMap((service) => SERVICES.read(service)?.annotations.port?.split(",") ?? [])
      .map((entry) => parseInt(entry)).filter((port) => port > 0 && port < 65_536);
  while (!boot.signal.aborted) {
    const [ports, { tunnel }] = [wanted(), boot];
    using open = new DisposableStack();
    for (const port of ports) {
      // Skip a port that is already in use.
      const listener = await Promise.try(() => tunnel?.net.listen(port)).catch(() => undefined);
      if (listener === undefined) continue;
      open.defer(() => listener.close());
      void (async () => {
        for await (const { stream } of listener) {
          void serveHttp(
            stream,
            ({ method, target }) => json(200, { node: boot.hostname, port, method, target }),
          );
        }
      })();
    }
    const hasChanged = () => boot.tunnel !== tunnel || wanted().join() !== ports.join();
    await untilAny([objects.changed, boot.core.changed], hasChanged, boot.signal);
  }
}
