// SPDX-License-Identifier: AGPL-3.0-or-later

/** "My machine does not show up": the way of a machine to the server, with what the server knows of each part. @module */

import type { ReactNode } from "react";
import { JoinRefusal } from "../../../resources/link/join_refusal.ts";
import { tokenStateOf } from "../../../resources/link/join_token_terms.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/siderolink_api_config.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Panel } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { count, some } from "../../core/text/words.ts";
import type { TokenStatus } from "./token_plans.ts";

/** The side panel. */
export function MissingMachine(
  { tokens, onClose }: { tokens: readonly TokenStatus[] | undefined; onClose(): void },
) {
  const refusals = useResources(JoinRefusal).value ?? [];
  const silent =
    useFleet().value?.filter(({ isConnected, talos }) => !isConnected && talos === "") ?? [];
  const ended = tokens?.filter((token) => tokenStateOf(token) !== "active") ?? [];
  const addresses = mapRemote(useResources(SiderolinkAPIConfig), (all) => all[0]?.spec);
  return (
    <Panel title="My machine does not show up" onClose={onClose}>
      <Load of={addresses} what="the server's addresses" needs="Reader">
        {({ machineApiAdvertisedUrl: url, wireguardAdvertisedEndpoint: endpoint }) => (
          <ul className="stack">
            <Question
              title="1. Was it refused?"
              finding={refusals.length > 0 &&
                `${count(refusals.length, "machine")} refused, from ${
                  some([...new Set(refusals.map(({ spec }) => spec.remoteAddress))])
                }.`}
            >
              Then it stands under Refused, with the reason and the next step.
            </Question>
            <Question
              title="2. Is its token one of this server?"
              finding={ended.length > 0 && `These let nobody in: ${
                some(ended.map((token) => `${token.spec.name} (${tokenStateOf(token)})`))
              }.`}
            >
              With a mistyped or foreign token, only its address stands under Refused. The machine's
              console says “Cannot join”, and the server's log “machine refused”.
            </Question>
            <Question
              title="3. Does it reach the server?"
              finding={/\/\/(localhost|127\.[\d.]+|\[::1\])(?![\w.-])/.test(url) &&
                "That is a loopback address, which no other machine reaches."}
            >
              It calls <Text mono value={url} />{" "}
              over TCP. Try that from its network; with TLS it needs the right time, and has to
              trust the certificate.
            </Question>
            <Question
              title="4. Does UDP get through?"
              finding={silent.length > 0 &&
                `${count(silent.length, "machine")} joined and never answered: ${
                  some(silent.map(({ id }) => id))
                }.`}
            >
              Its tunnel goes to{" "}
              <Text mono value={endpoint} />. Where a firewall drops that, choose the tunnel over
              gRPC.
            </Question>
            <Question title="5. Did it boot the right image?" finding={false}>
              Its kernel command line must have{" "}
              <Text mono value="siderolink.api" />. A machine with a system on its disk may boot
              that instead.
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
