// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows the kernel arguments or the partial machine configuration that make a machine with a custom
 * image join this server.
 *
 * @module
 */

import { useMemo, useState } from "react";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { tokenFingerprint, tokenStateOf } from "../../../resources/link/join_token_terms.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Button, CopyButton } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Code } from "../../core/parts/text.tsx";
import { ctl } from "../../core/text/safe.ts";
import { download } from "../../core/text/transfer.ts";
import type { TokenStatus } from "./token_plans.ts";

/**
 * Selects the join token and the tunnel type. The URL stores only the token's fingerprint.
 *
 * @param automatic The label of a first option that names no token. Without it, the default token is chosen.
 */
export function useJoinChoice(tokens: readonly TokenStatus[], automatic?: string) {
  const [[wanted, setToken], [tunnel, setTunnel]] = [useParam("token"), useParam("tunnel", "udp")];
  const options = useMemo(() =>
    tokens.map((token) => ({
      token,
      value: tokenFingerprint(token.metadata.id),
      label: token.spec.name +
        (tokenStateOf(token) === "active" ? "" : ` (${tokenStateOf(token)})`),
    })), [tokens]);
  const chosen = options.find(({ value }) => value === wanted) ??
    options.find(({ token }) => automatic === undefined && token.spec.isDefault);
  const fields = (
    <>
      <Select
        label="Join token"
        value={chosen?.value ?? ""}
        onChange={setToken}
        options={automatic === undefined ? options : [{ value: "", label: automatic }, ...options]}
        error={chosen && tokenStateOf(chosen.token) !== "active" &&
          "This token is revoked, expired or used up: machines cannot join with it"}
      />
      <Select
        label="Tunnel"
        value={tunnel}
        onChange={setTunnel}
        options={[{ value: "udp", label: "WireGuard over UDP" }, {
          value: "grpc",
          label: "Over gRPC, without UDP",
        }]}
      />
    </>
  );
  return {
    fields,
    joinToken: chosen?.token.metadata.id ?? "",
    fingerprint: chosen?.value ?? "",
    grpcTunnel: tunnel === "grpc",
  };
}

const FORMS = {
  "kernel-args": [
    "Kernel arguments",
    "Add these to the kernel command line, in the boot menu or on your PXE server.",
  ],
  "machine-config": [
    "Partial configuration",
    "Pass this as user data, or apply it to a machine in maintenance mode with talosctl apply-config --insecure.",
  ],
} as const;

/** Renders the "Kernel arguments" or the "Partial configuration" tab. */
export function JoinText(
  { form, tokens }: { form: keyof typeof FORMS; tokens: readonly TokenStatus[] },
) {
  const { fields, joinToken, fingerprint, grpcTunnel } = useJoinChoice(tokens);
  const [isShown, setShown] = useState(false);
  const [label, how] = FORMS[form];
  const reply = useCall(
    (api, signal) =>
      api.client(ManagementService).getMachineJoinConfig({ joinToken, useGrpcTunnel: grpcTunnel }, {
        signal,
      }),
    [joinToken, grpcTunnel],
  );
  return (
    <Card title={label} help="machines/boot-media">
      <p className="muted">{how}</p>
      <div className="fields">{fields}</div>
      <Load
        of={mapRemote(
          reply,
          ({ kernelArgs, config }) => form === "kernel-args" ? kernelArgs.join(" ") : config,
        )}
        what={`the ${label.toLowerCase()}`}
        needs="Operator"
      >
        {(text) => (
          <>
            <Code
              yaml={form === "machine-config"}
              label={label}
              copy={false}
              text={isShown ? text : text.replace(/(?<=jointoken=)[^\s&"']+/g, "••••••••")}
            />
            <div className="row">
              <CopyButton label="Copy with the token" text={text} />
              {form === "machine-config" && (
                <Button
                  label="Download"
                  run={() => download("join.yaml", text)}
                />
              )}
              <CopyButton
                label="Copy command"
                text={ctl("jointoken", form, fingerprint, ...grpcTunnel ? ["--grpc-tunnel"] : [])}
              />
              <Checkbox label="Show the token" value={isShown} onChange={setShown} />
            </div>
          </>
        )}
      </Load>
    </Card>
  );
}
