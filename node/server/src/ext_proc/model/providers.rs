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
