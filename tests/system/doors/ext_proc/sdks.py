"""Calls a URL with the SDKs of OpenAI and Anthropic and their defaults, and prints what they have seen as JSON.

Usage: sdks.py COMMAND URL. Each case uses its name as the API key, so that it has its own account.
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import anthropic
import openai

command, url = sys.argv[1:]
MESSAGES = [{"role": "user", "content": "Name three colours."}]


def of_openai(key):
    return openai.OpenAI(base_url=f"{url}/v1", api_key=key)


def of_anthropic(key):
    return anthropic.Anthropic(base_url=url, auth_token=key)


def chat(key, model="large", **options):
    return of_openai(key).chat.completions.create(model=model, messages=MESSAGES, **options)


def message(key, model="large", **options):
    return of_anthropic(key).messages.create(model=model, messages=MESSAGES, max_tokens=100, **options)


def retrieved_twice(key):
    responses = of_openai(key).responses
    created = responses.create(model="large", input="Hello")
    return [created, responses.retrieve(created.id), responses.retrieve(created.id)]


def left_at_the_finish_reason(key):
    with chat(key, "wordy", stream=True) as stream:
        return [next(chunk for chunk in stream if chunk.choices[0].finish_reason)]


CALLS = {
    "chat": lambda key: [chat(key)],
    "chat-stream": lambda key: chat(key, stream=True),
    "chat-stream-with-usage": lambda key: chat(key, stream=True, stream_options={"include_usage": True}),
    "chat-stream-without-usage": lambda key: chat(key, stream=True, stream_options={"include_usage": False}),
    "responses-stream": lambda key: of_openai(key).responses.create(model="large", input="Hello", stream=True),
    "retrieved-twice": retrieved_twice,
    "message": lambda key: [message(key)],
    "message-stream": lambda key: message(key, stream=True),
    "embedding": lambda key: [of_openai(key).embeddings.create(model="small", input="Hello")],
    "left": left_at_the_finish_reason,
    "models": lambda key: of_openai(key).models.list(),
    "counting": lambda key: [of_anthropic(key).messages.count_tokens(model="large", messages=MESSAGES)],
    "error": lambda key: chat(key, "failing", stream=True),
}


def seen(call, key):
    """The objects that a call returns, or its error."""
    try:
        return [item.to_dict(warnings=False) for item in call(key)]
    except (openai.APIError, anthropic.APIError) as error:
        return str(error)


def calls():
    return {key: seen(call, key) for key, call in CALLS.items()}


def parallel():
    """20 streams of one key at once."""
    streams = [lambda key: chat(key, "held", stream=True), lambda key: message(key, "held", stream=True)] * 10
    with ThreadPoolExecutor(len(streams)) as pool:
        return list(pool.map(lambda call: seen(call, "shared"), streams))


def denied():
    return [seen(lambda key, call=call: [call(key)], "shared") for call in (chat, message)]


def crashed():
    return seen(lambda key: [chat(key)], "crashed")


def real():
    """The text of each case, and the tokens that the SDK has received."""
    model, options = "HuggingFaceTB/SmolLM2-135M-Instruct", {"temperature": 0, "max_tokens": 16}

    def streamed(key, **more):
        chunks = list(chat(key, model, stream=True, **options, **more))
        text = "".join(choice.delta.content or "" for chunk in chunks for choice in chunk.choices)
        return [text, max((chunk.usage.total_tokens for chunk in chunks if chunk.usage), default=None)]

    plain = chat("plain", model, **options)
    responses = of_openai("responses").responses
    *_, last = responses.create(model=model, input="Hello", stream=True, temperature=0, max_output_tokens=16)
    return {
        "plain": [plain.choices[0].message.content, plain.usage.total_tokens],
        "stream": streamed("stream"),
        "stream-with-usage": streamed("stream-with-usage", stream_options={"include_usage": True}),
        "responses": [last.response.output_text, last.response.usage.total_tokens],
    }


print(json.dumps({"calls": calls, "parallel": parallel, "denied": denied, "crashed": crashed, "real": real}[command]()))
