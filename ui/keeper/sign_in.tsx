// SPDX-License-Identifier: AGPL-3.0-or-later

import { useEffect, useState } from "react";
import { formatError } from "../../lib/base/errors.ts";
import { Notice } from "../core/parts/badge.tsx";
import { Checkbox, Form, TextField } from "../core/parts/form.tsx";
import { HelpLink } from "../core/parts/help_link.tsx";
import { Icon } from "../core/parts/icon.tsx";
import { createClient } from "./api/client.ts";
import { parseToken, storeToken } from "./api/token.ts";

/** Asks for an operator's token, and checks it. `reason` tells why the last session has ended. */
export function SignIn(
  { reason, onSignIn }: { reason: string | undefined; onSignIn(token: string): void },
) {
  const [text, setText] = useState("");
  const [isKept, setKept] = useState(false);
  const [error, setError] = useState(reason);
  useEffect(() => document.querySelector("input")?.focus(), []);
  const submit = (): void => {
    const token = parseToken(text);
    if (token === undefined) {
      return setError("This is not a token: a token has three parts, separated by dots");
    }
    createClient(token, () => {}).get("/me/grants").then(() => {
      storeToken(token, isKept);
      onSignIn(token);
    }, (error) => setError(formatError(error)));
  };
  return (
    <main className="keeper-sign-in">
      <div className="card stack">
        <div className="brand">
          <Icon name="logo" />Soul Stack
        </div>
        <h1>Sign in to the Keeper</h1>
        {!isSecureContext && (
          <Notice tone="changing" title="This connection is not encrypted">
            Others on the network can read your token. Set listen.openapi.tls on the Keeper.
          </Notice>
        )}
        <Form submit="Sign in" onSubmit={submit}>
          <TextField label="Token" type="password" required value={text} onChange={setText} />
          {error && (
            <div role="alert">
              <Notice tone="attention">{error}</Notice>
            </div>
          )}
          <Checkbox label="Stay signed in on this device" value={isKept} onChange={setKept} />
        </Form>
        <p className="muted">
          Use the same token as for <code>soulctl</code>. The first one is in{" "}
          <code>archon.jwt</code>. <HelpLink to="soul-stack/web-interface#sign-in" />
        </p>
      </div>
    </main>
  );
}
