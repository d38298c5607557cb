// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The entry point of the web interface: connects to the server and renders the application.
 *
 * @module
 */

import { render } from "preact";
import { codeOf } from "../../lib/base/errors.ts";
import { createTransport } from "../core/connection/transport.ts";
import { followAddress } from "../core/frame/address.ts";
import { createHost } from "../core/hooks/host.ts";
import "./app.css";
import { Frame } from "./frame/frame.tsx";

const host = createHost({
  baseUrl: "",
  transport: createTransport({ baseUrl: "" }),
  ...followAddress(),
});

host.live.link.subscribe(() => {
  if (codeOf(host.live.link.get().error) !== "unauthenticated") return;
  location.assign(`/auth/?next=${encodeURIComponent(location.pathname + location.search)}`);
});

/** Delays prefetching until the first page has loaded. */
const PREFETCH_MS = 5_000;

// Prefetch the machine views, so that they can show the last known state if the connection drops.
setTimeout(() => {
  if (host.live.link.get().status !== "online") return;
  void Promise.allSettled([
    import("../core/machines/machines_page.tsx"),
    import("../core/machines/machine_panel.tsx"),
  ]);
}, PREFETCH_MS);

render(<Frame host={host} />, document.getElementById("app") ?? document.body);
