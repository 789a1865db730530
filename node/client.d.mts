/** The options of fetch(), and three more. The method is POST by default. */
export interface SendOptions extends Omit<RequestInit, "redirect"> {
  /** Make it together with the body, and keep both until a call returns "done" or "rejected". */
  key: string;
  /** The limit for one attempt, in milliseconds. Raise it for large uploads. Default: 30000. */
  timeout?: number;
  /** Replaces fetch(). It must obey `init`, must not retry, and must not throw for a status. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

/** The answer is sure, so forget the key. */
export interface Settled {
  /** "done": the operation has happened. "rejected": the API has refused it. */
  state: "done" | "rejected";
  /** Its whole body has arrived, and is unread. */
  response: Response;
  error?: undefined;
}

/** The operation may have happened. Keep the key and the body, and send both again later. */
export interface Pending {
  state: "pending";
  /** The last attempt's response, such as a 401. */
  response?: Response;
  /** Why there is no response: a network error, a timeout, or the reason of the abort. */
  error?: unknown;
}

export type Result = Settled | Pending;

/** Returns a random UUID of version 4. Unlike crypto.randomUUID(), it also works on plain HTTP. */
export function newKey(): string;

/**
 * Demands a route that Idem guards, and that answers with data, without a redirect. Without a guard, each retry runs again.
 *
 * Sends a request with its key. After a failure that may pass, it retries up to six times, with growing pauses.
 * It throws only for wrong arguments, before anything is sent. An abort gives "pending", because the server goes on.
 */
export function send(url: string | URL, options: SendOptions): Promise<Result>;

export interface SavedRequestOptions {
  /** The signed-in user's id, or a constant such as "guest". Users of one tab do not get each other's requests. */
  user: string | number;
  /** Tells this form from the user's other forms. Include the id of what it changes, as in `order of ${product}`. */
  name: string | number;
  /** It is saved with the body, as is the method. */
  url: string | URL;
  /** Default: POST. */
  method?: string;
  /** Runs at each press, so that it can return a fresh token. Headers are not saved. */
  headers?: () => RequestInit["headers"] | Promise<RequestInit["headers"]>;
  /** As in fetch(). */
  credentials?: RequestInit["credentials"];
  /** The limit for one attempt, and for `headers`, in milliseconds. Default: 30000. */
  timeout?: number;
  /** How long a request may be sent again, in milliseconds. Keep this below the route's ttl. Default: 23 hours. */
  retryFor?: number;
}

/** What the form must show. */
export type SavedRequestView<Data = any, Value = any> = {
  /** While this is true, disable the fields and their button. */
  locked: boolean;
  /** The saved body, read back from JSON. Show it in the fields. */
  data?: Data;
  /** Empty the fields now: their request is done or discarded, perhaps by another copy of the page. */
  reset?: boolean;
  /**
   * When the last request was done, as from Date.now(). Show it, because a reload can hide "done".
   * Also disable the fields until the user chooses to send another request, or a late press sends one.
   */
  confirmedAt?: number;
  /** The saved request is older than `retryFor`, so retry() sends nothing. Hide its button. */
  expired?: boolean;
  /**
   * The pending request no longer runs, so a look at the user's orders now shows whether it has succeeded. Idem has
   * replayed its outcome, or each attempt has been refused, or `timeout` and ten more minutes have passed.
   */
  ended?: boolean;
} & (
  | {
      state: "done";
      response: Response;
      /** The response's JSON, or null if it has none. */
      value: Value;
      error?: undefined;
    }
  | {
      /** "pending": the request may have run. "rejected": the API has refused it, or `headers` has failed before it was sent. */
      state: "ready" | "sending" | "pending" | "rejected";
      /** The view that ends a press has a response or an error, which stays when only `ended` or `expired` changes. */
      response?: Response;
      /** The response's JSON, or null if it has none. */
      value?: any;
      error?: unknown;
    }
);

/** Its functions need no `this`. */
export interface SavedRequest<Data = any, Value = any> {
  /** Calls the listener now, and at each change. It gets "done" or "rejected" once. Returns a function that ends this. */
  subscribe: (listener: (view: SavedRequestView<Data, Value>) => void) => () => void;
  /**
   * Saves the data as JSON with a new key, and sends it. The listener gets the answer. Does nothing while the form is locked.
   * Throws without a listener, and for data that JSON would lose, such as a file, FormData, a Map or a Set.
   */
  send: (data: Data) => void;
  /** Sends a pending request again. */
  retry: () => void;
  /** Forgets a pending request, although it may have run. Offer this only after `ended`, and a look at the user's orders. */
  discard: () => void;
}

/**
 * Keeps a form's request and its key in sessionStorage until the answer is sure. It has the demands of send().
 * Outside a page, as in a render on a server, the form stays locked.
 */
export function savedRequest<Data extends object = any, Value = any>(
  options: SavedRequestOptions,
): SavedRequest<Data, Value>;
