//! Where each provider reports its usage, its model and its text. A new provider is a row here, and a fixture in `fixtures.rs`.

/// How one API reports tokens. Each count is the sum of its fields. A response can fit several rows, and then the highest count of
/// each kind applies.
pub(super) struct Provider {
    /// The objects that have the fields, or [`HEADERS`].
    pub roots: &'static [&'static str],
    /// With the tokens that were read from a cache or written to one.
    pub input: &'static [&'static str],
    /// With those for reasoning.
    pub output: &'static [&'static str],
    pub total: &'static [&'static str],
    pub cached: &'static [&'static str],
    pub cache_write: &'static [&'static str],
}

/// The fields are headers of the response.
pub(super) const HEADERS: &str = "headers";
/// Anthropic's first event has this usage, which lacks the output.
pub(super) const PRELIMINARY: &str = "/message/usage";
/// Each step of an Anthropic call. Those that compact the context, or ask another model, are not in the call's own usage.
pub(super) const STEPS: &str = "/usage/iterations/*";

const NOTHING: Provider = Provider { roots: &[], input: &[], output: &[], total: &[], cached: &[], cache_write: &[] };

const ANTHROPIC: Provider = Provider {
    roots: &["/usage", PRELIMINARY],
    input: &["input_tokens", "cache_read_input_tokens", "cache_creation_input_tokens"],
    output: &["output_tokens"],
    total: &[],
    cached: &["cache_read_input_tokens"],
    cache_write: &["cache_creation_input_tokens"],
};

pub(super) const PROVIDERS: [Provider; 14] = [
    // OpenAI's chat, completions and embeddings, and what imitates them.
    Provider {
        roots: &["/usage", "/x_groq/usage"],
        input: &["prompt_tokens"],
        output: &["completion_tokens"],
        total: &["total_tokens"],
        cached: &["prompt_tokens_details/cached_tokens"],
        cache_write: &["prompt_tokens_details/cache_write_tokens"],
    },
    // DeepSeek.
    Provider { roots: &["/usage"], cached: &["prompt_cache_hit_tokens"], ..NOTHING },
    // OpenAI's Responses API, images and transcriptions.
    Provider {
        roots: &["/usage", "/response/usage"],
        input: &["input_tokens"],
        output: &["output_tokens"],
        total: &["total_tokens"],
        cached: &["input_tokens_details/cached_tokens"],
        cache_write: &["input_tokens_details/cache_write_tokens"],
    },
    ANTHROPIC,
    Provider { roots: &[STEPS], ..ANTHROPIC },
    // Gemini.
    Provider {
        roots: &["/usageMetadata"],
        input: &["promptTokenCount", "toolUsePromptTokenCount"],
        output: &["candidatesTokenCount", "thoughtsTokenCount"],
        total: &["totalTokenCount"],
        cached: &["cachedContentTokenCount"],
        ..NOTHING
    },
    // Gemini's Interactions API.
    Provider {
        roots: &["/usage", "/interaction/usage"],
        input: &["total_input_tokens", "total_tool_use_tokens"],
        output: &["total_output_tokens", "total_thought_tokens"],
        total: &["total_tokens"],
        cached: &["total_cached_tokens"],
        ..NOTHING
    },
    // Bedrock's Converse.
    Provider {
        roots: &["/usage"],
        input: &["inputTokens", "cacheReadInputTokens", "cacheWriteInputTokens"],
        output: &["outputTokens"],
        total: &["totalTokens"],
        cached: &["cacheReadInputTokens"],
        cache_write: &["cacheWriteInputTokens"],
    },
    // Bedrock's InvokeModel: the body of Nova, the last event of a stream, and the headers of a plain response.
    Provider {
        roots: &["/usage"],
        input: &["inputTokens", "cacheReadInputTokenCount", "cacheWriteInputTokenCount"],
        cached: &["cacheReadInputTokenCount"],
        cache_write: &["cacheWriteInputTokenCount"],
        ..NOTHING
    },
    Provider {
        roots: &["/amazon-bedrock-invocationMetrics"],
        input: &["inputTokenCount", "cacheReadInputTokenCount", "cacheWriteInputTokenCount"],
        output: &["outputTokenCount"],
        total: &[],
        cached: &["cacheReadInputTokenCount"],
        cache_write: &["cacheWriteInputTokenCount"],
    },
    Provider {
        roots: &[HEADERS],
        input: &["x-amzn-bedrock-input-token-count"],
        output: &["x-amzn-bedrock-output-token-count"],
        ..NOTHING
    },
    // Ollama.
    Provider { roots: &[""], input: &["prompt_eval_count"], output: &["eval_count"], ..NOTHING },
    // TGI: streamed, and plain.
    Provider { roots: &["/details"], input: &["input_length"], output: &["generated_tokens"], ..NOTHING },
    Provider { roots: &[HEADERS], input: &["x-prompt-tokens"], output: &["x-generated-tokens"], ..NOTHING },
];

pub(super) const MODELS: [&str; 5] =
    ["/model", "/message/model", "/response/model", "/interaction/model", "/modelVersion"];

/// The answers that a call generates side by side. Usage next to one of them is only that so far, until it has finished.
pub(super) const CHOICES: [&str; 2] = ["/choices/*", "/candidates/*"];
pub(super) const FINISH_REASONS: [&str; 3] = ["/choices/*/finish_reason", "/candidates/*/finishReason", "/stopReason"];
pub(super) const CHOICE_INDEXES: [&str; 2] = ["/choices/*/index", "/candidates/*/index"];

pub(super) const ERRORS: [&str; 2] = ["/error", "/response/error"];
/// An error of Bedrock or of the Responses API, if it is a string.
pub(super) const ERROR_MESSAGE: &str = "/message";

/// What a model has generated, for the estimate. Events that repeat earlier text are left out.
pub(super) const TEXTS: [&str; 34] = [
    // OpenAI.
    "/choices/*/delta/content",
    "/choices/*/delta/refusal",
    "/choices/*/delta/reasoning",
    "/choices/*/delta/reasoning_content",
    "/choices/*/delta/tool_calls/*/function/arguments",
    "/choices/*/delta/tool_calls/*/custom/input",
    "/choices/*/delta/function_call/arguments",
    "/choices/*/delta/audio/transcript",
    "/choices/*/message/content",
    "/choices/*/message/tool_calls/*/function/arguments",
    "/choices/*/text",
    "/delta",
    "/output/*/content/*/text",
    // Anthropic, Bedrock and Gemini's Interactions API.
    "/delta/text",
    "/delta/thinking",
    "/delta/partial_json",
    "/delta/arguments",
    "/delta/toolUse/input",
    "/delta/reasoningContent/text",
    "/content/*/text",
    "/output/message/content/*/text",
    // Other models of Bedrock's `InvokeModel`: Nova, Llama, Titan and Mistral.
    "/contentBlockDelta/delta/text",
    "/generation",
    "/outputText",
    "/outputs/*/text",
    // Gemini.
    "/candidates/*/content/parts/*/text",
    "/candidates/*/content/parts/*/functionCall/args",
    "/candidates/*/content/parts/*/executableCode/code",
    // Ollama and TGI.
    "/response",
    "/thinking",
    "/message/content",
    "/message/thinking",
    "/message/tool_calls",
    "/token/text",
];

/// The ends of paths that make embeddings. Some of their responses have no usage.
pub(super) const EMBEDDING_PATHS: [&str; 4] = ["/embeddings", "/embed", ":embedContent", ":batchEmbedContents"];

/// The ends of paths that generate nothing: they count tokens, moderate, or store something.
pub(super) const FREE_PATHS: [&str; 14] = [
    "/count_tokens",
    "/input_tokens",
    "/count-tokens",
    "/count-tokens:rawPredict",
    ":countTokens",
    ":computeTokens",
    "/tokenize",
    "/detokenize",
    "/api/show",
    "/moderations",
    "/files",
    "/uploads",
    "/parts",
    "/vector_stores",
];

/// The ends of paths that start work whose usage no later POST reports.
pub(super) const BATCH_PATHS: [&str; 5] =
    ["/batches", ":batchGenerateContent", ":asyncBatchEmbedContent", "/async-invoke", "/model-invocation-job"];

/// The keys of a request whose strings are files, their addresses, or data that only the provider can read.
pub(super) const FILE_KEYS: [&str; 14] = [
    "bytes",
    "data",
    "encrypted_content",
    "fileUri",
    "file_data",
    "file_uri",
    "image_url",
    "images",
    "redactedContent",
    "result",
    "signature",
    "thoughtSignature",
    "thought_signature",
    "url",
];

/// What nodes also read from feature level 6 on.
pub(super) mod level_6 {
    use super::{HEADERS, NOTHING, Provider};

    const CHAT: Provider = Provider { roots: &["/usage"], input: &["prompt_tokens"], ..NOTHING };
    const BEDROCK_CACHE_READ: &str = "x-amzn-bedrock-cache-read-input-token-count";
    const BEDROCK_CACHE_WRITE: &str = "x-amzn-bedrock-cache-write-input-token-count";

    pub const PROVIDERS: &[Provider] = &[
        // Mistral; Together; OpenAI's Assistants and Writer.
        Provider { cached: &["num_cached_tokens"], ..CHAT },
        Provider { cached: &["cached_tokens"], ..CHAT },
        Provider { cached: &["prompt_token_details/cached_tokens"], ..CHAT },
        // Vertex's embeddings.
        Provider { roots: &["/predictions/*/embeddings/statistics"], input: &["token_count"], ..NOTHING },
        // Cohere: versions 2 and 1, each plain and streamed.
        Provider {
            roots: &["/usage", "/delta/usage", "/meta", "/response/meta"],
            input: &["billed_units/input_tokens", "billed_units/image_tokens"],
            output: &["billed_units/output_tokens"],
            ..NOTHING
        },
        // Bedrock's InvokeModel.
        Provider {
            roots: &[HEADERS],
            input: &["x-amzn-bedrock-input-token-count", BEDROCK_CACHE_READ, BEDROCK_CACHE_WRITE],
            cached: &[BEDROCK_CACHE_READ],
            cache_write: &[BEDROCK_CACHE_WRITE],
            ..NOTHING
        },
        // Titan. A stream that a guardrail blocks has no other usage.
        Provider { roots: &[""], input: &["inputTextTokenCount"], output: &["totalOutputTextTokenCount"], ..NOTHING },
        // watsonx.
        Provider {
            roots: &["/results/*"],
            input: &["input_token_count"],
            output: &["generated_token_count"],
            ..NOTHING
        },
        // Aleph Alpha.
        Provider { roots: &[""], input: &["num_tokens_prompt_total"], output: &["num_tokens_generated"], ..NOTHING },
    ];

    /// Gemini's file search, and the Assistants API.
    pub const FREE_PATHS: &[&str] = &["/fileSearchStores", "/assistants", "/threads"];
    pub const RUN_PATHS: &[&str] = &["/runs", "/submit_tool_outputs"];
    pub const REALTIME_PATHS: &[&str] = &[
        "/realtime",
        "/realtimeapi/sessions",
        "/v1alpha/auth_tokens",
        "/realtime/calls",
        "/realtime/client_secrets",
        "/realtime/sessions",
        "/realtime/transcription_sessions",
    ];

    pub const MODELS: &[&str] = &["/model_id"];
    /// Of watsonx and Titan.
    pub const CHOICES: &[&str] = &[STOP_REASON, "/outputText"];

    pub const TEXTS: &[&str] = &[
        // Cohere.
        "/delta/message/content/text",
        "/delta/message/content/thinking",
        "/delta/message/tool_plan",
        "/delta/message/tool_calls/function/arguments",
        // Anthropic's summaries and text completions.
        "/delta/content",
        "/completion",
        // OpenAI's Assistants.
        "/delta/content/*/text/value",
        "/delta/step_details/tool_calls/*/function/arguments",
        "/delta/step_details/tool_calls/*/code_interpreter/input",
        // Nova's tools and reasoning.
        "/contentBlockDelta/delta/toolUse/input",
        "/contentBlockDelta/delta/reasoningContent/text",
        // watsonx, Aleph Alpha and Writer.
        "/results/*/generated_text",
        "/completions/*/completion",
        "/value",
    ];
    /// The type of an event with one token, in version 1 of Cohere. Its `/text` is where the Responses API repeats earlier text.
    pub const TEXT_EVENT: &[u8] = b"text-generation";
    /// Groq returns an answer that does not fit the client's schema inside its error.
    pub const REJECTED_OUTPUT: &str = "/error/failed_generation";

    /// Generated images and audio.
    pub const MEDIA: &[&str] = &[
        "/audio",
        "/b64_json",
        "/data/*/b64_json",
        "/data/*/url",
        "/partial_image_b64",
        "/item/result",
        "/choices/*/delta/audio/data",
        "/choices/*/delta/images/*",
        "/candidates/*/content/parts/*/inlineData",
        "/delta/mime_type",
    ];

    /// Every event of watsonx has this finish reason. It is [`NOT_FINISHED`] until the last one.
    pub const STOP_REASON: &str = "/results/*/stop_reason";
    pub const NOT_FINISHED: &[u8] = b"not_finished";
    /// Those that no event with usage follows: of Anthropic, Cohere and Ollama.
    pub const OTHER_FINISH_REASONS: &[&str] =
        &["/delta/stop_reason", "/delta/finish_reason", "/finish_reason", "/done_reason"];
    /// The finish reasons of a failure.
    pub const FAILED_REASONS: &[&str] = &["error", "abort", "insufficient_system_resource"];

    /// A stream with one of these has a finish reason or a last event, unless it fails.
    pub const BEGINNINGS: &[&str] = &[
        "/choices/*",
        "/candidates/*",
        "/message/usage",
        "/response/model",
        "/interaction",
        "/contentBlockIndex",
        "/delta/message",
        "/done",
        STOP_REASON,
    ];

    /// A response has failed if it has text in one of these, whatever its status is.
    pub const ERROR_TEXTS: &[&str] =
        &["/error", "/error/message", "/choices/*/error/message", "/last_error/message", "/promptFeedback/blockReason"];
}
