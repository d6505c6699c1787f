import com.amazonaws.services.dynamodbv2.streamsadapter.AmazonDynamoDBStreamsAdapterClient;
import com.amazonaws.services.dynamodbv2.streamsadapter.StreamsSchedulerFactory;
import com.amazonaws.services.dynamodbv2.streamsadapter.model.DynamoDBStreamsProcessRecordsInput;
import com.amazonaws.services.dynamodbv2.streamsadapter.polling.DynamoDBStreamsPollingConfig;
import com.amazonaws.services.dynamodbv2.streamsadapter.processor.DynamoDBStreamsShardRecordProcessor;
import java.net.URI;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.cloudwatch.CloudWatchAsyncClient;
import software.amazon.awssdk.services.dynamodb.DynamoDbAsyncClient;
import software.amazon.awssdk.services.dynamodb.streams.DynamoDbStreamsClient;
import software.amazon.kinesis.common.ConfigsBuilder;
import software.amazon.kinesis.common.InitialPositionInStream;
import software.amazon.kinesis.common.InitialPositionInStreamExtended;
import software.amazon.kinesis.exceptions.InvalidStateException;
import software.amazon.kinesis.exceptions.ShutdownException;
import software.amazon.kinesis.lifecycle.events.InitializationInput;
import software.amazon.kinesis.lifecycle.events.LeaseLostInput;
import software.amazon.kinesis.lifecycle.events.ShardEndedInput;
import software.amazon.kinesis.lifecycle.events.ShutdownRequestedInput;
import software.amazon.kinesis.metrics.NullMetricsFactory;
import software.amazon.kinesis.processor.RecordProcessorCheckpointer;

/** A worker of the Kinesis Client Library 3. Arguments: its name, an endpoint and a stream. It prints each change. */
public final class Consumer implements DynamoDBStreamsShardRecordProcessor {
    private Consumer() {}

    static void main(String[] arguments) {
        var endpoint = URI.create(arguments[1]);
        var streams = new AmazonDynamoDBStreamsAdapterClient(
                DynamoDbStreamsClient.builder().endpointOverride(endpoint).build(), Region.US_EAST_1);
        var tables = DynamoDbAsyncClient.builder().endpointOverride(endpoint).build();
        // The library demands this client, and does not call it without metrics.
        var unused = CloudWatchAsyncClient.builder().endpointOverride(endpoint).build();
        var start = InitialPositionInStreamExtended.newInitialPosition(InitialPositionInStream.TRIM_HORIZON);
        var tracker = StreamsSchedulerFactory.createSingleStreamTracker(arguments[2], start);
        var configs = new ConfigsBuilder(tracker, "consumer", streams, tables, unused, arguments[0], Consumer::new);

        var leases = configs.leaseManagementConfig().failoverTimeMillis(5000);
        // Otherwise it asks the metadata addresses of EC2 and ECS for the worker's load.
        leases.workerUtilizationAwareAssignmentConfig().disableWorkerMetrics(true);
        var metrics = configs.metricsConfig().metricsFactory(new NullMetricsFactory());
        var retrieval = configs.retrievalConfig().retrievalSpecificConfig(new DynamoDBStreamsPollingConfig(streams));
        StreamsSchedulerFactory.createScheduler(configs.checkpointConfig(), configs.coordinatorConfig(), leases,
                configs.lifecycleConfig(), metrics, configs.processorConfig(), retrieval, streams).run();
    }

    @Override
    public void processRecords(DynamoDBStreamsProcessRecordsInput input) {
        for (var record : input.records()) {
            IO.println(record.getRecord().eventName() + " " + record.getRecord().dynamodb().keys());
        }
        checkpoint(input.checkpointer());
    }

    @Override
    public void shardEnded(ShardEndedInput input) {
        checkpoint(input.checkpointer());
    }

    @Override
    public void initialize(InitializationInput input) {}

    @Override
    public void leaseLost(LeaseLostInput input) {}

    @Override
    public void shutdownRequested(ShutdownRequestedInput input) {}

    private static void checkpoint(RecordProcessorCheckpointer checkpointer) {
        try {
            checkpointer.checkpoint();
        } catch (InvalidStateException | ShutdownException error) {
            System.err.println("no checkpoint, so another worker repeats these records: " + error);
        }
    }
}
