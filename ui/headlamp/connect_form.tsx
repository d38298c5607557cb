// SPDX-License-Identifier: AGPL-3.0-or-later

import { useEffect, useRef, useState } from "react";
import { formatError } from "../../lib/base/errors.ts";
import { TextField } from "../core/parts/form.tsx";
import { Text } from "../core/parts/text.tsx";
import { saveLogin, type StoredLogin } from "./stored_login.ts";
import { type Confirmation, logIn, originOf } from "./login.ts";

/** Asks for the server's address and links to its sign-in page. */
export function ConnectForm({ last }: { last: StoredLogin }) {
  const [url, setUrl] = useState(last.url ?? "");
  const [problem, setProblem] = useState(last.problem);
  const [asked, setAsked] = useState<Confirmation>();
  const attempt = useRef(new AbortController());
  useEffect(() => () => attempt.current.abort(), []);
  const connect = async (): Promise<void> => {
    attempt.current.abort();
    const { signal } = attempt.current = new AbortController();
    setProblem(undefined);
    setAsked(undefined);
    try {
      await saveLogin({ login: await logIn(originOf(url), setAsked, signal) });
    } catch (error) {
      if (signal.aborted) return;
      setAsked(undefined);
      setProblem(formatError(error));
    }
  };
  return (
    <form
      className="stack plugin-form"
      onSubmit={(event) => {
        event.preventDefault();
        void connect();
      }}
    >
      <h2>Connect to Batuta</h2>
      <TextField
        required
        label="Server address"
        placeholder="https://batuta.example.org"
        value={url}
        onChange={setUrl}
      />
      <button type="submit" className={asked ? "button" : "button primary"}>Connect</button>
      {problem && (
        <div className="notice attention" role="alert">
          <Text value={problem} />
        </div>
      )}
      {asked && (
        <div className="notice" role="status">
          <a href={asked.loginUrl} target="_blank" rel="noreferrer">Confirm on the sign-in page</a>
          <p>
            Check that the page shows the key ID <Text mono value={asked.publicKeyId} />
          </p>
        </div>
      )}
    </form>
  );
}
