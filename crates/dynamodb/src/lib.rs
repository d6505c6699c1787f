//! The DynamoDB API.
