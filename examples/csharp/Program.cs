// A producer, a tail and a worker for weir, with only the standard library.
//
//   export WEIR_URLS=http://node1:3000,http://node2:3000    # and WEIR_TOKEN, if access is on
//   dotnet run produce order-7 '{"item":"eggs"}'
//   dotnet run tail orders.cursor
//   dotnet run work

using System.Net;
using System.Net.Http.Json;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.Win32.SafeHandles;

var urls = Environment.GetEnvironmentVariable("WEIR_URLS") ?? "http://localhost:3000";
var nodes = new Queue<Uri>(urls.Split(',').Select(url => new Uri(url)));
using var http = new HttpClient(new SocketsHttpHandler { AllowAutoRedirect = false });
if (Environment.GetEnvironmentVariable("WEIR_TOKEN") is { } token)
    http.DefaultRequestHeaders.Authorization = new("Bearer", token);

try
{
    return args switch
    {
        ["produce", var key, var data] => await ProduceAsync(key, data),
        ["tail", var cursorFile] => await TailAsync(cursorFile),
        ["work"] => await WorkAsync(),
        _ => Fail("usage: Orders produce KEY DATA | tail CURSOR_FILE | work"),
    };
}
catch (Exception e) when (e is HttpRequestException or IOException)
{
    return Fail(e.Message);
}

// The key makes repeats safe: the cluster stores only the first request that has it.
async Task<int> ProduceAsync(string key, string data)
{
    var attempts = 0;
    try
    {
        var stored = await WithFailoverAsync(cancel =>
        {
            attempts++;
            var body = new StringContent(data, null, "application/json");
            body.Headers.Add("Idempotency-Key", Uri.EscapeDataString(key));
            return CallAsync(HttpMethod.Post, "/events/orders", body, cancel);
        }, maxAttempts: 10);
        Console.WriteLine(stored["id"]);
        return 0;
    }
    catch (Exception e) when (attempts > 1) // a later refusal does not undo earlier attempts
    {
        return Fail($"perhaps stored, so produce again with the same key: {e.Message}");
    }
    catch (HttpRequestException e)
    {
        return Fail($"not stored: {e.Message}");
    }
}

// Saves the cursor after it has shown an event, so a crash may repeat that event but skips none.
async Task<int> TailAsync(string cursorFile)
{
    // Console ignores a closed pipe, so the cursor would pass events that nobody has seen.
    if (!OperatingSystem.IsWindows())
    {
        var output = new FileStream(new SafeFileHandle(1, ownsHandle: false), FileAccess.Write);
        if (!output.CanSeek) Console.SetOut(new StreamWriter(output) { AutoFlush = true });
    }
    var cursor = File.Exists(cursorFile) ? File.ReadAllText(cursorFile).Trim() : null;
    StreamReader? lines = null;
    while (true)
    {
        var line = await WithFailoverAsync(ReadAsync);
        if (line["mark"] is null) Console.WriteLine(line.ToJsonString());
        if ((string?)line["mark"] == "gone") ReportGone(line);
        if (line["cursor"] is null) continue;
        cursor = (string?)line["cursor"];
        File.WriteAllText($"{cursorFile}.new", cursor);
        File.Move($"{cursorFile}.new", cursorFile, overwrite: true);
    }

    async Task<JsonNode> ReadAsync(CancellationToken cancel)
    {
        var from = cursor is null ? "" : $"&from={cursor}";
        var path = $"/events/orders?follow&cursors&heartbeat=5s&on-gone=continue{from}";
        try
        {
            lines ??= new StreamReader(await OpenAsync(HttpMethod.Get, path, null, cancel));
            var text = await lines.ReadLineAsync(cancel) ?? throw new EndOfStreamException();
            var line = JsonNode.Parse(text)!;
            return (string?)line["mark"] == "error" ? throw new IOException(text) : line;
        }
        catch
        {
            lines?.Dispose();
            lines = null;
            throw;
        }
    }
}

async Task<int> WorkAsync()
{
    string[] patterns = ["/orders"];
    await AskAsync(HttpMethod.Put, "", new { @namespace = patterns });
    while (true)
    {
        // If the answer is lost, a repeat with the same `request` gets the same job.
        var request = Guid.NewGuid();
        var batch = await AskAsync(HttpMethod.Post, "/next", new { wait = "10s", request });
        if (batch["gone"] is { } gone) ReportGone(gone);
        if (batch["events"]!.AsArray() is not [{ } job]) continue;
        try
        {
            var leases = new[] { job["lease"] };
            await AskAsync(HttpMethod.Post, TryPack(job) ? "/ack" : "/nack", new { leases });
        }
        catch (HttpRequestException e) when (e.StatusCode == HttpStatusCode.Conflict)
        {
            Console.Error.WriteLine($"the job may come again: {e.Message}");
        }
    }

    Task<JsonNode> AskAsync(HttpMethod method, string verb, object body) =>
        WithFailoverAsync(cancel =>
            CallAsync(method, $"/subscriptions/pack{verb}", JsonContent.Create(body), cancel));
}

// A job can come twice. If it needs more than its lease of 30 s, post the lease to `extend`.
static bool TryPack(JsonNode job)
{
    try
    {
        var item = JsonNode.Parse($"{job["data"]}")?["item"] ?? throw new JsonException("no item");
        Console.WriteLine($"packed {item.ToJsonString()}");
        return true;
    }
    catch (Exception e)
    {
        var reason = JsonSerializer.Serialize(e.Message);
        Console.Error.WriteLine($"attempt {job["attempt"]} at {job["id"]} failed: {reason}");
        return false;
    }
}

// A failed request may have had its effect, so `send` must be safe to repeat at the next node.
async Task<T> WithFailoverAsync<T>(Func<CancellationToken, Task<T>> send, int? maxAttempts = null)
{
    for (var attempt = 1; ; attempt++)
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        try
        {
            return await send(timeout.Token);
        }
        catch (Exception e) when (IsNodeFailure(e) && attempt != maxAttempts)
        {
            Console.Error.WriteLine($"{nodes.Peek()} failed: {e.Message}");
            nodes.Enqueue(nodes.Dequeue());
            await Task.Delay(TimeSpan.FromSeconds(1));
        }
    }
}

static bool IsNodeFailure(Exception e) => e is HttpRequestException { StatusCode: var status }
    ? (int?)status is null or (>= 500 and not 501)
    : e is IOException or JsonException or OperationCanceledException;

async Task<JsonNode> CallAsync(
    HttpMethod method, string path, HttpContent body, CancellationToken cancel)
{
    await using var answer = await OpenAsync(method, path, body, cancel);
    return (await JsonNode.ParseAsync(answer, cancellationToken: cancel))!;
}

async Task<Stream> OpenAsync(
    HttpMethod method, string path, HttpContent? body, CancellationToken cancel)
{
    using HttpRequestMessage request = new(method, new Uri(nodes.Peek(), path)) { Content = body };
    var response = await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancel);
    if (response.IsSuccessStatusCode) return await response.Content.ReadAsStreamAsync(cancel);
    var problem = await response.Content.ReadAsStringAsync(cancel);
    throw new HttpRequestException(problem.Trim(), null, response.StatusCode);
}

static void ReportGone(JsonNode notice) =>
    Console.Error.WriteLine($"events are gone: {notice.ToJsonString()}");

static int Fail(string message)
{
    Console.Error.WriteLine(message);
    return 1;
}
