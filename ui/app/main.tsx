// SPDX-License-Identifier: AGPL-3.0-or-later

/** Where the page begins. @module */

import { render } from "preact";
import { codeOf } from "../../base/errors.ts";
import { createTransport } from "../core/connection/transport.ts";
import { createHost } from "../core/hooks/host.ts";
import "./app.css";
import { followAddress } from "./frame/address.ts";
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

render(<Frame host={host} />, document.getElementById("app") ?? document.body);
