// SPDX-License-Identifier: AGPL-3.0-or-later

/** A checklist for a machine that does not appear, with findings for each join step. @module */

import type { ReactNode } from "react";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { tokenStateOf } from "../../../resources/link/join_token_terms.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Panel } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import type { TokenStatus } from "./token_plans.ts";

/** Renders the checklist in a side panel. */
export function MissingMachine(
  { tokens, onClose }: { tokens: readonly TokenStatus[] | undefined; onClose(): void },
) {
  const refusals = useResources(JoinRefusal).value ?? [];
  const silent =
    useFleet().value?.filter(({ isConnected, talos }) => !isConnected && talos === "") ?? [];
  const ended = tokens?.filter((token) => tokenStateOf(token) !== "active") ?? [];
  const addresses = mapRemote(useResources(SiderolinkAPIConfig), (all) => all[0]?.spec);
  return (
    <Panel title="Troubleshoot a missing machine" onClose={onClose}>
      <Load of={addresses} what="the server's addresses" needs="Reader">
        {({ machineApiAdvertisedUrl: url, wireguardAdvertisedEndpoint: endpoint }) => (
          <ul className="stack">
            <Question
              title="1. Was the join request refused?"
              finding={refusals.length > 0 &&
                `${count(refusals.length, "machine")} refused, from ${
                  formatList([...new Set(refusals.map(({ spec }) => spec.remoteAddress))])
                }.`}
            >
              If the server refused its join request, the machine is listed under Refused, with the
              reason and the next step.
            </Question>
            <Question
              title="2. Is the join token valid on this server?"
              finding={ended.length > 0 &&
                `Machines cannot join with these tokens: ${
                  formatList(ended.map((token) => `${token.spec.name} (${tokenStateOf(token)})`))
                }.`}
            >
              If the token is mistyped or belongs to another server, only the machine's IP address
              is listed under Refused. The machine's console says “Cannot join”, and the server's
              log “machine refused”.
            </Question>
            <Question
              title="3. Can the machine reach the server?"
              finding={/\/\/(localhost|127\.[\d.]+|\[::1\])(?![\w.-])/.test(url) &&
                "This is a loopback address. Other machines cannot reach it."}
            >
              The machine connects to <Text mono value={url} />{" "}
              over TCP. Test this address from the machine's network. With TLS, the machine needs a
              correct clock and must trust the server certificate.
            </Question>
            <Question
              title="4. Does the firewall allow UDP?"
              finding={silent.length > 0 &&
                `${count(silent.length, "machine")} joined but never connected: ${
                  formatList(silent.map(({ id }) => id))
                }.`}
            >
              The WireGuard tunnel connects to{" "}
              <Text mono value={endpoint} />. If a firewall blocks this address, choose the tunnel
              over gRPC.
            </Question>
            <Question title="5. Did the machine boot the right image?" finding={false}>
              The kernel command line must contain{" "}
              <Text mono value="siderolink.api" />. A machine with an operating system on its disk
              may boot from the disk instead.
            </Question>
          </ul>
        )}
      </Load>
    </Panel>
  );
}

function Question(
  { title, finding, children }: { title: string; finding: string | false; children: ReactNode },
) {
  return (
    <li className="stack tight">
      <strong>{title}</strong>
      <p className="muted">{children}</p>
      {finding && <Notice tone="changing">{finding}</Notice>}
    </li>
  );
}
